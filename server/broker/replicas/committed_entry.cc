#include "server/broker/replicas/committed_entry.h"

#include <vector>

namespace flotilla::broker {

Result<std::optional<internal::v1::CommittedEntry>> ReadCommittedEntry(const storage::LogReader& logs, GroupId group, LogIndex commit) {
  FLOTILLA_ASSIGN_OR_RETURN(const storage::LogBounds bounds, logs.Bounds(group));
  if (commit < bounds.first_index()) return std::optional<internal::v1::CommittedEntry>();
  const Result<std::vector<storage::Entry>> read = logs.Read(group, commit, commit + 1, {});
  if (read.status().reason() == Reason::kTrimmed) return std::optional<internal::v1::CommittedEntry>();
  if (!read.ok()) return read.status();
  const storage::EntryHeader& header = read->front().header;
  internal::v1::CommittedEntry entry;
  entry.set_group(group.value());
  entry.set_index(header.index.value());
  entry.set_term(header.term.value());
  entry.set_end_offset(header.end_offset().value());
  entry.set_checksum(header.checksum);
  return std::optional(entry);
}

internal::v1::LogMatch FindCommittedEntry(const storage::LogReader& logs, LogIndex commit, const internal::v1::CommittedEntry& wanted) {
  const GroupId group{wanted.group()};
  const LogIndex index{wanted.index()};
  if (index > commit) return internal::v1::LOG_MATCH_DIVERGED;
  const Result<std::optional<internal::v1::CommittedEntry>> found = ReadCommittedEntry(logs, group, index);
  const Result<storage::LogBounds> bounds = logs.Bounds(group);
  if (!found.ok() || !bounds.ok()) return internal::v1::LOG_MATCH_UNSPECIFIED;
  if (const std::optional<internal::v1::CommittedEntry>& entry = *found) {
    return entry->checksum() == wanted.checksum() ? internal::v1::LOG_MATCH_CONTAINED : internal::v1::LOG_MATCH_DIVERGED;
  }
  // Retention, compaction or tiering has moved the log start past it. A log that continues the entry has no lower term or offset.
  const bool follows = bounds->start.last.term >= Term{wanted.term()} && bounds->start.end_offset >= Offset{wanted.end_offset()};
  return follows ? internal::v1::LOG_MATCH_TRIMMED : internal::v1::LOG_MATCH_DIVERGED;
}

}  // namespace flotilla::broker
