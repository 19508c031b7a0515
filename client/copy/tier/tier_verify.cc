#include "client/copy/tier/tier_verify.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "client/copy/export/export.h"
#include "client/copy/patterns.h"
#include "client/copy/tier/cluster_comparison.h"

namespace flotilla::copy {
namespace {

// A pattern that matches a topic of the cluster also selects it under the name that it has in the store.
TierVerifyOptions WithStoredNames(TierVerifyOptions options, const TierCatalog& catalog) {
  if (options.topics.empty()) return options;
  std::set<std::string> ids;
  for (const v1::PartitionDetails& details : options.reported.tiered) {
    if (MatchesAny(options.topics, details.topic().name())) ids.insert(details.topic().topic_id());
  }
  for (const auto& [name, topic] : catalog.topics) {
    if (ids.contains(topic.id) && !MatchesAny(options.topics, name)) options.topics.push_back(name);
  }
  return options;
}

void DeclareUploads(const TierCatalog& catalog, const TierVerifyOptions& options, Account& account) {
  std::map<std::string, std::string> names;  // by id
  for (const std::string& name : catalog.Select(options.topics)) names[catalog.topics.at(name).id] = name;
  std::set<std::string> absent;
  for (const v1::PartitionDetails& details : options.reported.tiered) {
    const auto stored = names.find(details.topic().topic_id());
    if (stored == names.end() && !MatchesAny(options.topics, details.topic().name())) continue;
    const std::string& name = stored == names.end() ? details.topic().name() : stored->second;
    const int32_t partition = details.partition().partition();
    const std::string where = "topic " + name + ", partition " + std::to_string(partition);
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

Error ReportAbandoned(const TierCatalog& catalog, objects::Store& store, const TierVerifyOptions& options, const Clock& clock,
                      Account& account) {
  ClusterComparison comparison(store, catalog.cluster_id, *options.cluster, options.reported, clock, options.limits.wait);
  for (const std::string& name : catalog.Select(options.topics)) {
    const std::string where = "topic " + name;
    const Result<Abandoned> abandoned = comparison.FindAbandoned(catalog.topics.at(name));
    if (!abandoned.ok()) return abandoned.error().Prefixed(where);
    for (const std::string& loss : abandoned->losses) account.AddLoss(std::string(where).append(", ").append(loss));
    if (abandoned->paths.empty()) continue;
    std::string advice = where + ": the cluster has abandoned these objects; move them to another folder under the same paths, where " +
                         "`flotilla export --from` reads them:";
    for (const std::string& path : abandoned->paths) advice.append(" ").append(path);
    account.AddLoss(std::move(advice));
  }
  return {};
}

}  // namespace

Result<Account> VerifyTier(TierSource& source, objects::Store& store, const TierVerifyOptions& requested, const Clock& clock,
                           const BackupObserver& observer) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto catalog, source.Catalog());
  const TierVerifyOptions options = WithStoredNames(requested, *catalog);
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<SourceTopic> topics, source.ListTopics(options.topics));
  Account account = catalog->NewAccount(options.topics);
  DeclareUploads(*catalog, options, account);
  if (options.cluster != nullptr) {  // first, because reading takes so long that the cluster's report gets outdated
    if (Error error = ReportAbandoned(*catalog, store, options, clock, account); !error.ok()) return error;
  }
  const Result<int64_t> read = ExportRecords(source, topics, {.limits = options.limits}, nullptr, clock, observer, account);
  if (!read.ok()) return read.error();
  return account;
}

}  // namespace flotilla::copy
