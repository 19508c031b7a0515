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

// A pattern that matches a topic of the cluster also selects it under the name that it has in the store.
TierVerifyOptions WithStoredNames(TierVerifyOptions options, const TierCatalog& catalog) {
  if (options.topics.empty()) return options;
  std::set<std::string> ids;
  for (const v1::PartitionDetails& details : options.of_cluster) {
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

// What a rollback or an unsafe recovery has left in the store of one topic.
struct Abandoned {
  std::vector<std::string> paths = {};  // of objects and folders
  std::vector<std::string> losses = {};
};

// Compares the store with the cluster. Only the cluster's records and its NOT_FOUND count as evidence: its lists may be outdated, and omit
// the topics that the caller may not describe.
class ClusterComparison {
 public:
  // References outlive this.
  ClusterComparison(objects::Store& store, const std::string& cluster_id, const TierVerifyOptions& options, const Clock& clock)
      : store_(store), cluster_id_(cluster_id), options_(options), clock_(clock) {
    for (const v1::PartitionDetails& details : options.of_cluster) reported_[details.topic().topic_id()].push_back(&details);
  }

  Result<Abandoned> FindAbandoned(const StoredTopic& topic) {
    Abandoned found;
    if (options_.deleted_ids.contains(topic.id)) return found;
    const std::vector<const v1::PartitionDetails*>& reported = reported_[topic.id];
    ReadFrom from{.topic = {.name = reported.empty() ? topic.description.name : reported.front()->topic().name(), .id = topic.id}};
    for (; from.partition < std::ssize(topic.partitions); ++from.partition) {
      const Error error = from.partition < std::ssize(reported)
                              ? CompareReported(topic, from, *reported[static_cast<size_t>(from.partition)], &found)
                              : CompareUnreported(topic, from, &found);
      // A reported topic was deleted meanwhile, and may be undeleted.
      if (error.reason() == client::reasons::kTopicNotFound && reported.empty()) {
        return Abandoned{.paths = {tier::TopicFolder(cluster_id_, topic.id)}};
      }
      if (error.reason() == client::reasons::kPartitionNotFound) break;
      if (!error.ok()) return error;
    }
    // An abandoned description hides the cluster's own if its leader epoch is not earlier.
    for (const auto& [partition, file] : topic.description_files) {
      const bool differs = file.deleted || file.topic_name != from.topic.name || std::cmp_greater(file.partition_count, from.partition);
      if (differs && partition < from.partition) found.paths.push_back(file.path);
    }
    for (; from.partition < std::ssize(topic.partitions); ++from.partition) {
      const StoredLog& log = topic.partitions[static_cast<size_t>(from.partition)];
      if (!log.pieces.empty() || topic.description_files.contains(from.partition)) found.paths.push_back(log.folder);
    }
    return found;
  }

 private:
  Error CompareReported(const StoredTopic& topic, const ReadFrom& from, const v1::PartitionDetails& details, Abandoned* found) {
    if (!details.leader_answered()) return {};
    // With one history, the objects up to the cluster's newest one are its own.
    const bool has_two = topic.with_two_histories.contains(from.partition);
    return Compare(topic, from, details.log_start_offset(), has_two ? details.log_start_offset() : details.tier().uploaded_end_offset(),
                   found);
  }

  // A partition that is gone, new, or not tiered.
  Error CompareUnreported(const StoredTopic& topic, const ReadFrom& from, Abandoned* found) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const PartitionOffsets offsets, ReadOffsetsOf(*options_.cluster, from));
    return Compare(topic, from, offsets.log_start_offset, offsets.log_start_offset, found);
  }

  // Compares the objects that end after the offset `after`.
  Error Compare(const StoredTopic& topic, const ReadFrom& from, int64_t log_start_offset, int64_t after, Abandoned* found) {
    const StoredLog& log = topic.partitions[static_cast<size_t>(from.partition)];
    const std::string where = "partition " + std::to_string(from.partition) + ": ";
    if (const int64_t start = SignedOffset(log.start); start > log_start_offset) {
      FLOTILLA_ASSIGN_OR_RETURN_ERROR(const PartitionOffsets now, ReadOffsetsOf(*options_.cluster, from));  // retention may have just run
      if (start > now.log_start_offset) {
        found->losses.push_back(where + "an abandoned history was trimmed at offset " + std::to_string(start) +
                                ", and the cluster's log starts at " + std::to_string(now.log_start_offset) +
                                "; the offsets between are deleted from the store, or hidden from its readers, until the cluster trims "
                                "them too");
      }
    }
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(
        const std::vector<std::string> paths,
        Histories(store_).FindAbandoned(log, Offset{static_cast<uint64_t>(after)}, *options_.cluster, from, clock_, options_.limits.wait));
    found->paths.insert(found->paths.end(), paths.begin(), paths.end());
    if (paths.empty() && topic.with_two_histories.contains(from.partition)) {
      found->losses.push_back(
          where + "no object contradicts the cluster's committed records, so keep them all; read this partition from the cluster");
    }
    return {};
  }

  objects::Store& store_;
  const std::string& cluster_id_;
  const TierVerifyOptions& options_;
  const Clock& clock_;
  std::map<std::string, std::vector<const v1::PartitionDetails*>> reported_;  // by topic id, in the order of the partitions
};

Error ReportAbandoned(const TierCatalog& catalog, objects::Store& store, const TierVerifyOptions& options, const Clock& clock,
                      Account& account) {
  ClusterComparison comparison(store, catalog.cluster_id, options, clock);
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
