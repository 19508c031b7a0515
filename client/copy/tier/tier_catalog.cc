#include "client/copy/tier/tier_catalog.h"

#include <algorithm>
#include <utility>

#include "client/copy/backup/errors.h"
#include "client/copy/backup/object_store.h"
#include "client/copy/patterns.h"
#include "storage/base/text.h"

namespace flotilla::copy {
namespace {

// The limit of a topic.
constexpr uint32_t kStoredPartitionsMax = 10'000;
constexpr size_t kNewestFootersTried = 16;

std::vector<std::string_view> PartsOfObjectName(std::string_view name) {
  std::vector<std::string_view> parts;
  for (size_t start = 0, end = 0; start <= name.size(); start = end + 1) {
    end = std::min(name.find('/', start), name.size());
    parts.push_back(name.substr(start, end - start));
  }
  return parts;
}

Error NoTieredRecords(const std::string& what) { return BackupError(client::ErrorCode::kNotFound, "TIER_NOT_FOUND", what); }

}  // namespace

std::vector<std::string> TierCatalog::Damage(const std::vector<std::string>& patterns) const {
  std::vector<std::string> damage = unreadable;
  for (const auto& [name, topic] : topics) {
    for (size_t i = 0; i < topic.partitions.size() && MatchesAny(patterns, name); ++i) {
      for (const tier::OffsetRange& lost : topic.partitions[i].lost) {
        damage.push_back(name + "/" + std::to_string(i) + ": no object has the offsets " + std::to_string(lost.first.value()) + " to " +
                         std::to_string(lost.end.value() - 1) + ", in " + topic.partitions[i].folder);
      }
    }
  }
  return damage;
}

// A listing is no snapshot. It may have missed an object that was written meanwhile, and seen the next one.
Result<TierCatalog> CatalogReader::Read() {
  Result<TierCatalog> catalog = ReadOnce();
  return catalog.ok() && !catalog->Damage({}).empty() ? ReadOnce() : catalog;
}

Result<TierCatalog> CatalogReader::ReadOnce() {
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
    if (parts.size() != 4) continue;
    const std::optional<uint32_t> partition = ParseNumber<uint32_t>(parts[2]);
    const std::optional<tier::ObjectId> object = tier::ParseFileName(parts[3]);
    const std::optional<Offset> start = tier::ParseStartFileName(parts[3]);
    if (!partition || *partition >= kStoredPartitionsMax || (!object && !start)) continue;
    Listed& listed = clusters[std::string(parts[0])][std::string(parts[1])][*partition];
    if (object) listed.objects.push_back({.id = *object, .size_bytes = info.size_bytes, .modified_time_ms = info.modified_time_ms});
    listed.deleted_before = std::max(listed.deleted_before, start.value_or(Offset{}));
  }
  if (!wanted.empty()) {
    if (infos->empty()) return NoTieredRecords("the store has nothing of cluster " + wanted + "; leave out --cluster-id to see the ids");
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
  uint32_t partition_count = listed.rbegin()->first + 1;
  for (const auto& [number, partition] : listed) {
    const std::string folder = tier::PartitionFolder(catalog->cluster_id, id, number);
    const flotilla::Result<Newest> newest = ReadNewest(folder, partition.objects);
    if (!newest.ok() && newest.status().reason() != Reason::kObjectDamaged) return ErrorOfStore(newest.status());
    if (!newest.ok()) unreadable = newest.status();
    const Newest known = newest.ok() ? *newest : Newest{};
    if (known.topic.config_version > topic.description.config_version) topic.description = known.topic;
    topic.last_append_ms = std::max(topic.last_append_ms, known.last_append_ms);
    partition_count = std::max(partition_count, std::min(known.topic.partition_count, kStoredPartitionsMax));
    topic.partitions[number] = tier::AssembleLog(partition.objects, std::max(partition.deleted_before, known.log_start));
    topic.partitions[number].folder = folder;
  }
  topic.partitions.resize(partition_count);
  if (topic.description.name.empty()) {
    if (!unreadable.ok()) catalog->unreadable.push_back("the topic with id " + id + ": " + std::string(unreadable.message()));
    return {};
  }
  const auto namesake = catalog->topics.find(topic.description.name);
  if (namesake == catalog->topics.end() || namesake->second.last_append_ms < topic.last_append_ms) {
    const std::string name = topic.description.name;
    catalog->topics.insert_or_assign(name, std::move(topic));
  }
  return {};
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
    if (damage.reason() != Reason::kObjectDamaged) break;
  }
  if (!damage.ok()) return damage;
  return cached;  // all its objects have expired
}

}  // namespace flotilla::copy
