#include "client/copy/tier/tier_verify.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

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

Error NameAbandonedObjects(objects::Store& store, const StoredTopic& topic, const TierVerifyOptions& options, const Clock& clock,
                           Account& account) {
  for (const v1::PartitionDetails& details : options.of_cluster) {
    const int32_t partition = details.partition().partition();
    if (details.topic().topic_id() != topic.id || !details.leader_answered() || partition >= std::ssize(topic.partitions)) continue;
    // With one history, the objects up to the cluster's newest one are its own.
    const int64_t after = topic.with_two_histories.contains(partition) ? details.log_start_offset() : details.tier().uploaded_end_offset();
    const ReadFrom from{.topic = {.name = details.topic().name(), .id = topic.id}, .partition = partition};
    const std::string where = "topic " + from.topic.name + ", partition " + std::to_string(partition);
    const auto paths =
        Histories(store).FindAbandoned(topic.partitions[static_cast<size_t>(partition)], Offset{static_cast<uint64_t>(after)},
                                       *options.cluster, from, clock, options.limits.wait);
    if (!paths.ok()) return paths.error().Prefixed(where);
    if (paths->empty()) continue;
    std::string loss = where;
    loss +=
        ": the cluster has abandoned these objects; move them to another folder under the same paths, where `flotilla export --from` "
        "reads them:";
    for (const std::string& path : *paths) loss.append(" ").append(path);
    account.AddLoss(std::move(loss));
  }
  return {};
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
  for (const SourceTopic& topic : topics) {
    if (Error error = NameAbandonedObjects(store, catalog->topics.at(topic.key.name), options, clock, account); !error.ok()) return error;
  }
  return account;
}

}  // namespace flotilla::copy
