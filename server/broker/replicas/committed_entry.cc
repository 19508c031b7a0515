#include "server/broker/replicas/committed_entry.h"

#include <vector>

#include "server/metadata/compacted_topics.h"
#include "server/metadata/tiered_topics.h"

namespace flotilla::broker {
namespace {

internal::v1::CommittedEntry CommittedEntryOf(GroupId group, const storage::LogAnchor& anchor, uint32_t checksum) {
  internal::v1::CommittedEntry entry;
  entry.set_group(group.value());
  entry.set_index(anchor.last.index.value());
  entry.set_term(anchor.last.term.value());
  entry.set_end_offset(anchor.end_offset.value());
  entry.set_checksum(checksum);
  return entry;
}

}  // namespace

Result<std::optional<internal::v1::CommittedEntry>> ReadCommittedEntry(const storage::LogReader& logs, GroupId group, LogIndex commit) {
  if (commit != LogIndex{0}) {
    const Result<std::vector<storage::Entry>> read = logs.Read(group, commit, commit + 1, {});
    if (read.ok()) return std::optional(CommittedEntryOf(group, AnchorAfter(read->front().header), read->front().header.checksum));
    if (read.status().reason() != Reason::kTrimmed) return read.status();
  }
  FLOTILLA_ASSIGN_OR_RETURN(const storage::LogBounds bounds, logs.Bounds(group));
  if (bounds.start.last.index == LogIndex{0}) return std::optional<internal::v1::CommittedEntry>();
  return std::optional(CommittedEntryOf(group, bounds.start, 0));
}

internal::v1::LogMatch FindCommittedEntry(const storage::LogReader& logs, LogIndex commit, const internal::v1::CommittedEntry& wanted) {
  if (LogIndex{wanted.index()} > commit) return internal::v1::LOG_MATCH_DIVERGED;
  const auto read = ReadCommittedEntry(logs, GroupId{wanted.group()}, LogIndex{wanted.index()});
  const std::optional<internal::v1::CommittedEntry> found = read.ok() ? *read : std::nullopt;
  if (!found) return internal::v1::LOG_MATCH_UNSPECIFIED;
  if (found->index() != wanted.index()) {
    // Retention, compaction or tiering has moved the log start past it. A log that continues the entry has no lower term or offset.
    const bool follows = found->term() >= wanted.term() && found->end_offset() >= wanted.end_offset();
    return follows ? internal::v1::LOG_MATCH_TRIMMED : internal::v1::LOG_MATCH_DIVERGED;
  }
  const bool same_content = found->checksum() == wanted.checksum() || found->checksum() == 0 || wanted.checksum() == 0;
  const bool same = same_content && found->term() == wanted.term() && found->end_offset() == wanted.end_offset();
  return same ? internal::v1::LOG_MATCH_CONTAINED : internal::v1::LOG_MATCH_DIVERGED;
}

bool KeepsTrimmedRecords(const metadata::Image& image, GroupId group) {
  const metadata::PartitionKey* key = image.groups.Find(group);
  const metadata::Topic* topic = key == nullptr ? nullptr : image.FindTopic(key->topic);
  return topic != nullptr && topic->topic_namespace != metadata::kSystemNamespace &&
         (metadata::IsCompacted(*topic) || metadata::IsTiered(*topic));
}

}  // namespace flotilla::broker
