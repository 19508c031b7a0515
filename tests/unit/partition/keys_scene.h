// A fixture for a compacted partition, driven by keys and values.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/errors/refusal.h"
#include "server/partition/record_walk.h"
#include "tests/unit/partition/partition_cluster.h"

namespace flotilla::partition::keys_scene {

inline constexpr uint64_t kSecond = 20;  // ticks

// "k=v", and "k" where the key was deleted.
inline std::string TextOf(const RecordView& record) {
  std::string text(record.key.value_or("?"));
  if (!record.has_value) return text;
  // The value is the second field of these records.
  return text + "=" + std::string(record.bytes.substr((record.key ? 2 + record.key->size() : 0) + 2));
}

class Keys final : public KeySink {
 public:
  std::map<uint64_t, KeyAnswer> answers;
  void OnKeys(uint64_t token, KeyAnswer answer) override { CHECK(answers.emplace(token, std::move(answer)).second); }
};

inline PartitionOptions CompactingOften() {
  PartitionOptions partition;
  partition.compaction_bytes = 1;
  partition.compaction_pause_ms = 100;
  return partition;
}

inline PartitionCluster::Options Compacting(const PartitionOptions& partition = CompactingOften()) {
  PartitionCluster::Options options{.partition = partition};
  options.config.keeps_keys = true;
  options.config.rows_stay = options.config.compacts_in_segments = true;
  options.config.tombstone_retention_ms = 10'000;
  return options;
}

class Scene {
 public:
  explicit Scene(uint64_t nodes, const PartitionCluster::Options& options = Compacting()) : cluster(nodes, options) {
    cluster.WaitForLeader();
  }

  uint64_t Put(const std::string& key, const std::string& value) { return Append(EncodeSet({{.key = key, .value = value}})); }
  uint64_t Delete(const std::string& key) { return Append(EncodeSet({{.key = key}})); }
  uint64_t Append(const std::string& set) { return Append(CompressBatch(Prepared(set), cluster.config().compression)); }
  uint64_t Append(const PreparedBatch& batch) {
    const uint64_t at = leader();
    const std::string done = Answered(at, cluster.Produce(at, ProduceCall{.batch = batch}));
    CHECK(done.starts_with("OK at ")) << done;
    return std::stoull(done.substr(6));
  }
  // The outcome of a call. Time must pass for the leader to hear from a follower that was down.
  std::string Answered(uint64_t at, uint64_t token) {
    cluster.Settle();
    for (int ticks = 0; ticks < 100 && cluster.Produced(at, token) == "waiting"; ++ticks) cluster.Ticks(1);
    return cluster.Produced(at, token);
  }
  uint64_t leader() {
    cluster.Settle();
    return cluster.WaitForLeader();
  }

  // All from an offset on, as "offset:k=v". Dies when the end is not reached, or a reader is sent back.
  std::vector<std::string> ReadFrom(uint64_t offset, int64_t* since_ms = nullptr, size_t max_bytes = 300) {
    std::vector<std::string> records;
    for (uint64_t next = offset;;) {
      const FetchResult result = Fetch(next, since_ms == nullptr ? 0 : *since_ms, max_bytes);
      if (!result.status.ok()) return {std::string(RefusalName(RefusalOf(result.status)))};
      if (since_ms != nullptr) *since_ms = result.read_since_ms;
      uint64_t last = next;
      for (FetchedBatch batch : result.batches) {
        CHECK(DecompressBatch(&batch).ok());
        uint64_t at = batch.base_offset.value();
        for (RecordWalk walk(batch.records.view()); walk.Next(); ++at) {
          if (at >= next) records.push_back(std::to_string(at) + ":" + TextOf(walk.record()));
        }
        CHECK_GE(batch.base_offset.value() + batch.record_count, last);
        last = at;
      }
      CHECK_GE(result.next_offset.value(), last);
      if (result.next_offset == result.high_watermark) return records;
      CHECK_GT(result.next_offset.value(), next) << "a reader does not get on";
      next = result.next_offset.value();
    }
  }
  FetchResult Fetch(uint64_t offset, int64_t since_ms = 0, size_t max_bytes = 300) {
    const uint64_t at = leader();
    const uint64_t token = cluster.Fetch(at, {.start = Offset{offset}, .max_bytes = max_bytes, .read_since_ms = since_ms});
    cluster.Settle();
    return cluster.node(at).sinks.fetched.at(token);
  }

  std::string Lookup(const std::string& key) {
    cluster.partition(leader()).Lookup({.keys = {key}}, ++token_, keys);
    const KeyAnswer& answer = Awaited();
    if (!answer.status.ok()) return answer.status.ToString();
    return answer.records.front() ? TextOfRecord(*answer.records.front()) : "none";
  }
  std::vector<std::string> Scan(const std::string& prefix, size_t count = 100) {
    std::vector<std::string> out;
    std::optional<std::string> after;
    do {
      cluster.partition(leader()).Scan({.prefix = prefix, .after = after, .count = count}, ++token_, keys);
      const KeyAnswer& answer = Awaited();
      CHECK(answer.status.ok()) << answer.status;
      for (const auto& record : answer.records) out.push_back(TextOfRecord(*record));
      after = answer.upto;
    } while (after);
    return out;
  }
  static std::string TextOfRecord(const KeyedRecord& record) {
    std::string framed;
    AppendField(1, std::string(record.record.view()), &framed);
    RecordWalk walk(framed);
    CHECK(walk.Next());
    return std::to_string(record.offset.value()) + ":" + TextOf(walk.record());
  }

  std::string PutIf(const std::string& key, const std::string& value, std::optional<Offset> expected) {
    const uint64_t at = leader();
    const uint64_t token = cluster.Produce(
        at, ProduceCall{.batch = Prepared(EncodeSet({{.key = key, .value = value}})), .key_condition = KeyCondition{.offset = expected}});
    Answered(at, token);
    const ProduceResult& result = cluster.node(at).sinks.produced.at(token);
    if (!result.current) return cluster.Produced(at, token);
    return cluster.Produced(at, token) + " " + TextOfRecord(*result.current);
  }

  void HandOverTo(uint64_t to) {
    for (int tries = 0; tries < 20 && leader() != to; ++tries) {
      const Status asked = cluster.host(leader()).TransferLeadership(kGroup, {NodeId{to}, 1});
      LOG_IF(WARNING, !asked.ok()) << asked;
      cluster.Ticks(20);
    }
  }

  // Enables or disables compaction. The leader acts on that at the next tick.
  void ChangeCleanup() {
    PartitionConfig config = cluster.config();
    config.keeps_keys = !config.keeps_keys;
    ++config.key_epoch;
    cluster.Configure(config);
  }
  // A tick, and only so many rounds of what follows from it.
  void Begin(uint64_t rounds) {
    for (uint64_t id = 1; id <= cluster.size(); ++id) {
      if (!cluster.up(id)) continue;
      cluster.host(id).Tick();
      cluster.partition(id).Tick(cluster.host(id).now());
    }
    cluster.Rounds(rounds);
  }

  // Until the leader has compacted all there is.
  void Compact() {
    for (int tick = 0; tick < 1000; ++tick) {
      Partition& partition = cluster.partition(leader());
      if (partition.status().compaction_point == partition.high_watermark() && !partition.status().compacting) return;
      cluster.Ticks(5);
    }
    CHECK(false) << "nobody cleans";
  }

  Keys keys;  // outlives the cluster
  PartitionCluster cluster;

 private:
  const KeyAnswer& Awaited() {
    cluster.Settle();
    for (int ticks = 0; ticks < 100 && !keys.answers.contains(token_); ++ticks) cluster.Ticks(1);
    return keys.answers.at(token_);
  }

  uint64_t token_ = 0;
};

inline uint64_t LogBytes(Scene& scene) { return *scene.cluster.node(1).store->ApproximateBytes(kGroup); }

}  // namespace flotilla::partition::keys_scene
