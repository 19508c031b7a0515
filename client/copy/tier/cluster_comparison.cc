#include "client/copy/tier/cluster_comparison.h"

#include <algorithm>
#include <tuple>

#include "client/copy/tier/histories.h"

namespace flotilla::copy {
namespace {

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

}  // namespace

void Abandoned::Add(const v1::PartitionDetails& details, const std::string& loss) {
  losses.push_back("partition " + std::to_string(details.partition().partition()) + ": " + loss);
}

ClusterComparison::ClusterComparison(objects::Store& store, const std::string& cluster_id, Source& cluster,
                                     const ReportedPartitions& reported, const Clock& clock, Duration timeout)
    : store_(store), cluster_id_(cluster_id), cluster_(cluster), clock_(clock), timeout_(timeout) {
  for (const v1::PartitionDetails& details : reported.tiered) live_[details.topic().topic_id()].push_back(&details);
  for (const v1::PartitionDetails& details : reported.deleted) deleted_[details.topic().topic_id()].push_back(&details);
}

Result<Abandoned> ClusterComparison::FindAbandoned(const StoredTopic& topic) {
  const bool is_deleted = !live_.contains(topic.id);
  if (is_deleted && !deleted_.contains(topic.id)) return CompareUnreported(topic);
  const Partitions& reported = (is_deleted ? deleted_ : live_).at(topic.id);
  const TopicKey key{.name = is_deleted ? "" : reported.front()->topic().name(), .id = topic.id};
  const std::string_view not_found = is_deleted ? client::reasons::kTopicNotFound : client::reasons::kPartitionNotFound;
  Abandoned found;
  for (const v1::PartitionDetails* details : reported) {
    if (!details->leader_answered()) found.Add(*details, "its leader has not answered, so it is not compared");
  }
  for (const auto& [partition, descriptions] : topic.description_files) {
    const auto index = static_cast<size_t>(partition);
    const ReadFrom from{.topic = key, .partition = partition};
    if (index >= reported.size()) {
      const Error error = ReadOffsetsOf(cluster_, from).error();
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

Result<Abandoned> ClusterComparison::CompareUnreported(const StoredTopic& topic) {
  const Error error = ReadOffsetsOf(cluster_, {.topic = {.name = topic.description.name, .id = topic.id}}).error();
  if (error.ok()) return Abandoned{.losses = {"which the cluster does not tier: if a rollback has turned tiering off, turn it on again"}};
  if (error.reason() != client::reasons::kTopicNotFound) return error;
  return Abandoned{.paths = {tier::TopicFolder(cluster_id_, topic.id)},
                   .losses = {"which the cluster does not have: if it was just purged, its objects are about to be deleted"}};
}

Error ClusterComparison::CompareRecords(const StoredTopic& topic, const ReadFrom& from, const v1::PartitionDetails& details,
                                        Abandoned& found) {
  const StoredLog& log = topic.partitions[static_cast<size_t>(from.partition)];
  if (const int64_t start = SignedOffset(log.start); start > details.log_start_offset()) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const PartitionOffsets now, ReadOffsetsOf(cluster_, from));  // retention may have just run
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
                                  Histories(store_).FindAbandoned(log, after, cluster_, from, clock_, timeout_));
  found.paths.insert(found.paths.end(), paths.begin(), paths.end());
  if (paths.empty() && has_two) {
    found.Add(details, "no object contradicts the cluster's committed records, so keep them all; read this partition from the cluster");
  }
  return {};
}

}  // namespace flotilla::copy
