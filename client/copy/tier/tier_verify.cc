#include "client/copy/tier/tier_verify.h"

#include <algorithm>
#include <map>
#include <set>

#include "client/copy/export/export.h"
#include "client/copy/patterns.h"
#include "client/copy/tier/histories.h"

namespace flotilla::copy {
namespace {

void DeclareUploads(const TierCatalog& catalog, const TierVerifyOptions& options, Account& account) {
  std::map<std::string, std::string> names;  // by id
  for (const std::string& name : catalog.Select(options.topics)) names[catalog.topics.at(name).id] = name;
  std::set<std::string> absent;
  for (const v1::PartitionDetails& details : options.of_cluster) {
    const auto stored = names.find(details.topic().topic_id());
    if (stored == names.end() && !MatchesAny(options.topics, details.topic().name())) continue;
    const std::string& name = stored == names.end() ? details.topic().name() : stored->second;
    const int32_t partition = details.partition().partition();
    const std::string where = "topic " + name + ", partition " + std::to_string(partition);
    if (!details.leader_answered()) account.AddLoss(where + ": its leader has not answered, so it is not compared");
    if (stored == names.end()) {
      if (absent.insert(name).second) account.AddLoss("topic " + name + ": the store has nothing of it");
      continue;
    }
    const std::vector<StoredLog>& logs = catalog.topics.at(name).partitions;
    if (partition >= std::ssize(logs)) account.AddLoss(where + ": the store does not have it");
    const int64_t start = partition < std::ssize(logs) ? SignedOffset(logs[static_cast<size_t>(partition)].start) : 0;
    account.Declare(name, partition, {.first = std::max(start, details.log_start_offset()), .end = details.tier().uploaded_end_offset()});
  }
}

// The losses that a rollback or an unsafe recovery has left in one partition's folder.
Result<std::vector<std::string>> FindAbandonedHistory(objects::Store& store, const StoredTopic& topic, const v1::PartitionDetails& details,
                                                      const TierVerifyOptions& options, const Clock& clock) {
  const ReadFrom from{.topic = {.name = details.topic().name(), .id = topic.id}, .partition = details.partition().partition()};
  const StoredLog& log = topic.partitions[static_cast<size_t>(from.partition)];
  std::vector<std::string> losses;
  if (const int64_t start = SignedOffset(log.start); start > details.log_start_offset()) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const PartitionOffsets now, ReadOffsetsOf(*options.cluster, from));  // retention may have just run
    if (start > now.log_start_offset) {
      losses.push_back("an abandoned history was trimmed at offset " + std::to_string(start) + ", and the cluster's log starts at " +
                       std::to_string(now.log_start_offset) + "; the offsets between are deleted from the store, or hidden from its " +
                       "readers, until the cluster trims them too");
    }
  }
  // With one history, the objects up to the cluster's newest one are its own.
  const bool has_two = topic.with_two_histories.contains(from.partition);
  const Offset after{static_cast<uint64_t>(has_two ? details.log_start_offset() : details.tier().uploaded_end_offset())};
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<std::string> paths,
                                  Histories(store).FindAbandoned(log, after, *options.cluster, from, clock, options.limits.wait));
  if (!paths.empty()) {
    losses.emplace_back(
        "the cluster has abandoned these objects; move them to another folder under the same paths, where "
        "`flotilla export --from` reads them:");
    for (const std::string& path : paths) losses.back().append(" ").append(path);
  } else if (has_two) {
    losses.emplace_back("no object contradicts the cluster's committed records, so keep them all; read this partition from the cluster");
  }
  return losses;
}

}  // namespace

Result<Account> VerifyTier(TierSource& source, objects::Store& store, const TierVerifyOptions& options, const Clock& clock,
                           const BackupObserver& observer) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto catalog, source.Catalog());
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<SourceTopic> topics, source.ListTopics(options.topics));
  Account account = catalog->NewAccount(options.topics);
  DeclareUploads(*catalog, options, account);
  const Result<int64_t> read = ExportRecords(source, topics, {.limits = options.limits}, nullptr, clock, observer, account);
  if (!read.ok()) return read.error();
  for (const SourceTopic& listed : topics) {
    const StoredTopic& topic = catalog->topics.at(listed.key.name);
    for (const v1::PartitionDetails& details : options.of_cluster) {
      const int32_t partition = details.partition().partition();
      if (details.topic().topic_id() != topic.id || !details.leader_answered() || partition >= std::ssize(topic.partitions)) continue;
      const std::string where = "topic " + listed.key.name + ", partition " + std::to_string(partition);
      const Result<std::vector<std::string>> losses = FindAbandonedHistory(store, topic, details, options, clock);
      if (!losses.ok()) return losses.error().Prefixed(where);
      for (const std::string& loss : *losses) account.AddLoss(std::string(where).append(": ").append(loss));
    }
  }
  return account;
}

}  // namespace flotilla::copy
