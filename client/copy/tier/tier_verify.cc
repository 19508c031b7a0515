#include "client/copy/tier/tier_verify.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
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

  void Add(const v1::PartitionDetails& details, const std::string& loss) {
    losses.push_back("partition " + std::to_string(details.partition().partition()) + ": " + loss);
  }
};

// A leader deletes the descriptions that sort before its own. An older one that sorts after it is abandoned, and hides it.
void CompareDescriptions(const std::vector<DescriptionFile>& files, const v1::PartitionDetails& details, Abandoned& found) {
  const Term epoch{static_cast<uint64_t>(details.partition().leader_epoch())};
  const auto rank = [epoch](const DescriptionFile& file) { return std::tuple(file.term == epoch, file.info.modified_time_ms); };
  const auto own = std::ranges::max_element(files, {}, rank);
  for (const DescriptionFile& file : files) {
    if (own->term == epoch && file.info.name > own->info.name && file.info.modified_time_ms < own->info.modified_time_ms) {
      found.paths.push_back(file.info.name);
    } else if (own->term != epoch && file.term > epoch) {
      return found.Add(details, "its leader has not stored the topic's settings yet; check `flotilla cluster health`, and verify again");
    }
  }
}

// Its records cannot be fetched, but it gets no new ones either.
void CompareDeleted(const StoredLog& log, const v1::PartitionDetails& details, Abandoned& found) {
  for (const LogPiece& piece : log.pieces) {
    if (SignedOffset(piece.end) > details.high_watermark()) found.paths.push_back(log.folder + tier::FileName(piece.object.id));
  }
}

// Compares the store with the cluster. A topic or partition is gone only if the cluster answers NOT_FOUND: its lists may be outdated, and
// omit the topics that the caller may not describe.
class ClusterComparison {
 public:
  // References outlive this.
  ClusterComparison(objects::Store& store, const std::string& cluster_id, const TierVerifyOptions& options, const Clock& clock)
      : store_(store), cluster_id_(cluster_id), options_(options), clock_(clock) {
    for (const v1::PartitionDetails& details : options.of_cluster) live_[details.topic().topic_id()].push_back(&details);
    for (const v1::PartitionDetails& details : options.of_deleted_topics) deleted_[details.topic().topic_id()].push_back(&details);
  }

  Result<Abandoned> FindAbandoned(const StoredTopic& topic) {
    const bool is_deleted = !live_.contains(topic.id);
    if (is_deleted && !deleted_.contains(topic.id)) return CompareUnreported(topic);
    const Partitions& reported = (is_deleted ? deleted_ : live_).at(topic.id);
    const TopicKey key{.name = is_deleted ? "" : reported.front()->topic().name(), .id = topic.id};
    const std::string_view not_found = is_deleted ? client::reasons::kTopicNotFound : client::reasons::kPartitionNotFound;
    Abandoned found;
    for (const auto& [partition, descriptions] : topic.description_files) {
      const auto index = static_cast<size_t>(partition);
      const ReadFrom from{.topic = key, .partition = partition};
      if (index >= reported.size()) {
        const Error error = ReadOffsetsOf(*options_.cluster, from).error();
        if (error.reason() == not_found) found.paths.push_back(topic.partitions[index].folder);
        else if (!error.ok()) return error;
      } else if (const v1::PartitionDetails& details = *reported[index]; details.leader_answered()) {
        CompareDescriptions(descriptions, details, found);
        if (is_deleted) CompareDeleted(topic.partitions[index], details, found);
        else if (Error error = CompareRecords(topic, from, details, found); !error.ok()) return error;
      }
    }
    return found;
  }

 private:
  using Partitions = std::vector<const v1::PartitionDetails*>;  // in their order

  Result<Abandoned> CompareUnreported(const StoredTopic& topic) {
    const Error error = ReadOffsetsOf(*options_.cluster, {.topic = {.name = topic.description.name, .id = topic.id}}).error();
    if (error.ok()) return Abandoned{.losses = {"which the cluster does not tier: if a rollback has turned tiering off, turn it on again"}};
    if (error.reason() != client::reasons::kTopicNotFound) return error;
    return Abandoned{.paths = {tier::TopicFolder(cluster_id_, topic.id)},
                     .losses = {"which the cluster does not have: if it was just purged, its objects are about to be deleted"}};
  }

  Error CompareRecords(const StoredTopic& topic, const ReadFrom& from, const v1::PartitionDetails& details, Abandoned& found) {
    const StoredLog& log = topic.partitions[static_cast<size_t>(from.partition)];
    if (const int64_t start = SignedOffset(log.start); start > details.log_start_offset()) {
      FLOTILLA_ASSIGN_OR_RETURN_ERROR(const PartitionOffsets now, ReadOffsetsOf(*options_.cluster, from));  // retention may have just run
      if (start > now.log_start_offset) {
        found.Add(details, "an abandoned history was trimmed at offset " + std::to_string(start) + ", and the cluster's log starts at " +
                               std::to_string(now.log_start_offset) +
                               "; the offsets between are deleted from the store, or hidden from its " +
                               "readers, until the cluster trims them too");
      }
    }
    // With one history, the objects up to the cluster's newest one are its own.
    const bool has_two = topic.with_two_histories.contains(from.partition);
    const Offset after{static_cast<uint64_t>(has_two ? details.log_start_offset() : details.tier().uploaded_end_offset())};
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<std::string> paths,
                                    Histories(store_).FindAbandoned(log, after, *options_.cluster, from, clock_, options_.limits.wait));
    found.paths.insert(found.paths.end(), paths.begin(), paths.end());
    if (paths.empty() && has_two) {
      found.Add(details, "no object contradicts the cluster's committed records, so keep them all; read this partition from the cluster");
    }
    return {};
  }

  objects::Store& store_;
  const std::string& cluster_id_;
  const TierVerifyOptions& options_;
  const Clock& clock_;
  // By topic id.
  std::map<std::string, Partitions> live_;
  std::map<std::string, Partitions> deleted_;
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
