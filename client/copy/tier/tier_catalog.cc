#include "client/copy/tier/tier_catalog.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "client/copy/backup/errors.h"
#include "client/copy/backup/object_store.h"
#include "client/copy/holes.h"
#include "client/copy/patterns.h"
#include "storage/base/text.h"

namespace flotilla::copy {
namespace {

// The limit of a topic.
constexpr uint32_t kStoredPartitionsMax = 10'000;
constexpr size_t kNewestFootersTried = 16;
constexpr size_t kDescriptionBytesMax = size_t{1} << 20;
constexpr int kListingsMax = 4;

std::vector<std::string_view> PartsOfObjectName(std::string_view name) {
  std::vector<std::string_view> parts;
  for (size_t start = 0, end = 0; start <= name.size(); start = end + 1) {
    end = std::min(name.find('/', start), name.size());
    parts.push_back(name.substr(start, end - start));
  }
  return parts;
}

Error NoTieredRecords(const std::string& what) { return BackupError(client::ErrorCode::kNotFound, "TIER_NOT_FOUND", what); }

// Without descriptions, the topic that was written last counts as the current one.
void AddByName(StoredTopic topic, TierCatalog* catalog) {
  const auto rank = [](const StoredTopic& one) { return std::tuple(!one.deleted, one.last_append_ms, one.description.created_at_ms); };
  const std::string name = topic.description.name;
  const auto [namesake, is_first] = catalog->topics.try_emplace(name, topic);
  if (is_first) return;
  if (rank(topic) > rank(namesake->second)) std::swap(topic, namesake->second);
  catalog->topics.try_emplace(name.substr(0, 240) + "." + topic.id.substr(0, 8), topic);
}

}  // namespace

std::vector<std::string> TierCatalog::Select(const std::vector<std::string>& patterns) const {
  std::vector<std::string> names;
  for (const auto& [name, topic] : topics) {
    if (MatchesAny(patterns, name) || (!topic.deleted && MatchesAny(patterns, topic.description.name))) names.push_back(name);
  }
  return names;
}

Account TierCatalog::NewAccount(const std::vector<std::string>& patterns) const {
  Account account;
  for (const std::string& loss : unreadable) account.AddLoss(loss);
  for (const std::string& name : Select(patterns)) {
    for (const std::string& loss : topics.at(name).losses) account.AddLoss(std::string("topic ").append(name).append(", ").append(loss));
  }
  return account;
}

Account TierCatalog::AccountOfListing(const std::vector<std::string>& patterns) const {
  Account account = NewAccount(patterns);
  for (const std::string& name : Select(patterns)) {
    const std::vector<StoredLog>& logs = topics.at(name).partitions;
    for (const v1::CopyHole& hole : topics.at(name).missing_folders) {
      account.AddHole(name, hole, logs[static_cast<size_t>(hole.partition())].folder);
    }
    for (size_t i = 0; i < logs.size(); ++i) {
      for (const auto& [first, end] : logs[i].lost) {
        account.AddHole(name, MakeHole(v1::COPY_HOLE_KIND_MISSING, static_cast<int32_t>(i), SignedOffset(first), SignedOffset(end)),
                        logs[i].folder);
      }
    }
  }
  return account;
}

// A listing is no snapshot. It may have missed an object that was written meanwhile, and seen the next one.
Result<TierCatalog> CatalogReader::Read() {
  for (int listings = 1;; ++listings) {
    Result<TierCatalog> catalog = ReadOnce();
    if (!catalog.ok()) return catalog;
    const bool doubtful = outdated_ ? listings < kListingsMax : listings == 1 && !catalog->AccountOfListing({}).Losses().empty();
    if (!doubtful) return catalog;
  }
}

Result<TierCatalog> CatalogReader::ReadOnce() {
  outdated_ = false;
  earlier_descriptions_ = std::exchange(descriptions_, {});
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const ListedCluster listed, List());
  TierCatalog catalog{.cluster_id = choice_.cluster_id};
  for (const auto& [id, topic] : listed) {
    if (Error error = AddTopic(id, topic, &catalog); !error.ok()) return error;
  }
  return catalog;
}

Result<CatalogReader::ListedCluster> CatalogReader::List() {
  const std::string& wanted = choice_.cluster_id;
  const flotilla::Result<std::vector<objects::ObjectInfo>> infos = store_.List(wanted.empty() ? "" : wanted + "/", objects::kAllObjects);
  if (!infos.ok()) return ErrorOfStore(infos.status());
  std::map<std::string, ListedCluster> clusters;
  for (const objects::ObjectInfo& info : *infos) {
    const std::vector<std::string_view> parts = PartsOfObjectName(info.name);
    if (parts.size() < 4) continue;
    const std::string_view file = std::string_view(info.name).substr(static_cast<size_t>(parts[3].data() - info.name.data()));
    const std::optional<uint32_t> partition = ParseNumber<uint32_t>(parts[2]);
    const std::optional<tier::ObjectId> object = tier::ParseFileName(file);
    const std::optional<Offset> start = tier::ParseStartFileName(file);
    const std::optional<Term> term = object ? object->term : tier::ParseDescriptionName(file);
    if (!partition || *partition >= kStoredPartitionsMax || (!term && !start)) continue;
    if (choice_.term_max && term > choice_.term_max) continue;
    Listed& listed = clusters[std::string(parts[0])][std::string(parts[1])][*partition];
    if (object) listed.objects.push_back({.id = *object, .size_bytes = info.size_bytes, .modified_time_ms = info.modified_time_ms});
    else if (term) listed.description_files.push_back({.info = info, .term = *term});
    if (!object && term && info.name > listed.description.name) listed.description = info;
    listed.deleted_before = std::max(listed.deleted_before, start.value_or(Offset{}));
  }
  if (!wanted.empty()) {
    if (infos->empty())
      return NoTieredRecords("the store has nothing of cluster " + wanted + "; `flotilla tier list` shows whose records it has");
    return clusters[wanted];
  }
  if (clusters.size() > 1) clusters.erase(choice_.excluded);
  if (clusters.empty()) return NoTieredRecords("the store has no records of tiered topics; name the tier.location of the cluster's nodes");
  if (clusters.size() > 1) {
    std::string ids;
    for (const auto& [id, cluster] : clusters) ids += (ids.empty() ? "" : ", ") + id;
    return InvalidBackupArgument("the store has records of several clusters: " + ids + "; choose one with --cluster-id");
  }
  choice_.cluster_id = clusters.begin()->first;
  return clusters.begin()->second;
}

Error CatalogReader::AddTopic(const std::string& id, const ListedTopic& listed, TierCatalog* catalog) {
  StoredTopic topic{.id = id, .description = {}, .partitions = std::vector<StoredLog>(listed.rbegin()->first + 1)};
  Status unreadable;
  // The leaders learn of a change at different times. A footer has the time 0.
  std::tuple<uint64_t, uint32_t, int64_t> latest;
  const auto is_latest = [&](const tier::TopicDescription& description, int64_t time_ms) {
    const std::tuple rank(description.config_version, description.partition_count, time_ms);
    if (description.name.empty() || rank < latest) return false;
    latest = rank;
    topic.description = description;
    return true;
  };
  bool has_description = false;
  for (const auto& [number, partition] : listed) {
    const std::string folder = tier::PartitionFolder(catalog->cluster_id, id, number);
    const flotilla::Result<Newest> newest = ReadNewest(folder, partition.objects);
    if (!newest.ok() && !IsUnreadableObject(newest.status())) return ErrorOfStore(newest.status());
    if (!newest.ok()) unreadable = newest.status();
    const Newest known = newest.ok() ? *newest : Newest{};
    is_latest(known.topic, 0);
    topic.last_append_ms = std::max(topic.last_append_ms, known.last_append_ms);
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto stored, ReadDescription(partition.description, &topic));
    has_description |= stored.has_value();
    topic.description_files[static_cast<int32_t>(number)] = partition.description_files;
    if (v1::CopyInfo info;
        stored && is_latest(stored->topic, partition.description.modified_time_ms) && info.ParseFromString(stored->holes)) {
      topic.deleted = stored->deleted;
      topic.holes = {info.holes().begin(), info.holes().end()};
    }
    const Offset log_start = std::max({partition.deleted_before, known.log_start, stored ? stored->log_start : Offset{}});
    topic.partitions[number] = tier::AssembleLog(partition.objects, log_start);
    topic.partitions[number].folder = folder;
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto second, histories_.FindSecond(topic.partitions[number], choice_.term_max.has_value()));
    if (!second) continue;
    topic.losses.push_back("partition " + std::to_string(number) + ": " + *second);
    topic.with_two_histories.insert(static_cast<int32_t>(number));
  }
  if (topic.description.name.empty()) {
    if (!unreadable.ok()) topic.losses.emplace_back(unreadable.message());
    if (!topic.losses.empty()) catalog->unreadable.push_back("the topic with id " + id + ": " + topic.losses.back());
    return {};
  }
  topic.partitions.resize(std::max<size_t>(topic.partitions.size(), std::min(topic.description.partition_count, kStoredPartitionsMax)));
  // Every leader stores a description, also that of an empty partition. A purge deletes one folder after the other.
  for (uint32_t number = 0; has_description && !topic.deleted && number < topic.partitions.size(); ++number) {
    if (listed.contains(number)) continue;
    topic.missing_folders.push_back(UnknownLoss(static_cast<int32_t>(number)));
    topic.partitions[number].folder = tier::PartitionFolder(catalog->cluster_id, id, number);
  }
  AddByName(std::move(topic), catalog);
  return {};
}

Result<std::optional<tier::StoredDescription>> CatalogReader::ReadDescription(const objects::ObjectInfo& object, StoredTopic* topic) {
  using Found = std::optional<tier::StoredDescription>;
  if (object.name.empty()) return Found();
  if (auto known = earlier_descriptions_.extract(object.name)) return Found(descriptions_.insert(std::move(known)).position->second);
  const flotilla::Result<Bytes> bytes = store_.Get(object.name, kDescriptionBytesMax);
  const std::optional<objects::Failure> failure = objects::FailureOf(bytes.status());
  if (failure == objects::Failure::kArchived) {
    topic->losses.push_back("its name and settings may be outdated: " + std::string(bytes.status().message()));
    return Found();
  }
  if (failure && failure != objects::Failure::kNotFound) return ErrorOfStore(bytes.status());
  outdated_ |= failure.has_value();
  const auto decoded = bytes.ok() ? tier::DecodeDescription(bytes->view()) : bytes.status();
  if (decoded.ok()) return Found(descriptions_[object.name] = *decoded);
  if (!failure) topic->losses.push_back("its name and settings may be outdated, because this file is damaged: " + object.name);
  return Found();
}

flotilla::Result<CatalogReader::Newest> CatalogReader::ReadNewest(const std::string& folder, const std::vector<StoredObject>& objects) {
  std::vector<const StoredObject*> ranked;
  ranked.reserve(objects.size());
  for (const StoredObject& object : objects) ranked.push_back(&object);
  std::ranges::sort(ranked, std::greater<>(), &StoredObject::rank);
  ranked.resize(std::min(ranked.size(), kNewestFootersTried));
  Newest& cached = newest_[folder];
  Status damage;
  for (const StoredObject* object : ranked) {
    if (cached.object == object->id) return cached;
    const flotilla::Result<tier::Footer> footer = tier::PartitionObjects(store_, folder).ReadFooter(object->id, object->size_bytes);
    if (footer.ok()) {
      cached = {.object = object->id,
                .topic = footer->topic,
                .log_start = footer->log_start,
                .last_append_ms = footer->blocks.back().extent.last_append_ms};
      return cached;
    }
    damage = footer.status();
    if (!IsUnreadableObject(damage)) break;
  }
  if (!damage.ok()) return damage;
  return cached;  // all its objects have expired
}

}  // namespace flotilla::copy
