#include "tests/sim/broker/compacted_topic_client.h"

#include <algorithm>
#include <charconv>

#include "flotilla/v1/admin.pb.h"
#include "proto/partitioner.h"

namespace flotilla::sim::broker {
namespace {

constexpr Time kTimeout = 4 * kSecond;
constexpr Time kAgainAfter = 150 * kMillisecond;
constexpr uint64_t kKeys = 9;

std::string NameOf(uint64_t key) { return "key-" + std::to_string(key); }

}  // namespace

void CompactedTopicClient::Start() {
  for (uint64_t i = 0; i < kKeys; ++i) keys_[NameOf(i)];
  partitions_ = static_cast<int32_t>(1 + random_.Below(2));
  alters_ = random_.OneIn(2);
  CreateTopic();
}

void CompactedTopicClient::Stop() {
  stopped_ = true;
  if (!topic_.empty()) missing_ = "a table is not settled";
}

void CompactedTopicClient::CreateTopic() {
  if (stopped_) return;
  v1::CreateTopicRequest request;
  request.mutable_topic()->set_name("table-" + std::to_string(number()));
  request.set_partition_count(partitions_);
  request.set_replication_factor(3);
  (*request.mutable_config())["cleanup"] = "compact";
  (*request.mutable_config())["tombstone_retention_ms"] = std::to_string(1000 + random_.Below(8000));
  request.set_request_id("table-" + std::to_string(place_.value()));
  world_.connections().Call(place_, AnyMachine(), "/flotilla.v1.AdminService/CreateTopic", request.SerializeAsString(), kTimeout,
                            [this](const CallOutcome& outcome) {
                              v1::CreateTopicResponse response;
                              if (!outcome.ok() || !response.ParseFromString(outcome.response)) {
                                // There is no cluster yet, its feature level is too low, or another request conflicts.
                                world_.events().After(About(kSecond), [this] { CreateTopic(); });
                                return;
                              }
                              topic_ = response.topic().topic().topic_id();
                              world_.tally().Add("table made");
                              if (stopped_) missing_ = "a table is not settled";
                              Work();
                            });
}

void CompactedTopicClient::Work() {
  if (stopped_) return Settle();
  if (alters_ && random_.OneIn(50)) AlterAnything();
  if (stream_ == 0) stream_ = world_.connections().OpenProduce(place_, AnyMachine(), *this);
  const std::string name = NameOf(random_.Below(kKeys));
  Key& key = keys_.at(name);
  if (random_.OneIn(4)) {
    Lookup(name);
  } else if (key.writing == 0) {
    Change(name, key, true);
  }
  if (random_.OneIn(5) && !often_.polling) Follow(often_, [] {});
  if (random_.OneIn(80)) {
    const uint64_t stream = stream_;
    world_.connections().Close(stream);
    OnBroken(stream);
  }
  world_.events().After(About(20 * kMillisecond), [this] { Work(); });
}

void CompactedTopicClient::AlterAnything() {
  if (random_.OneIn(4)) return Alter("compression", random_.OneIn(3) ? "none" : random_.OneIn(2) ? "lz4" : "zstd");
  Alter("cleanup", random_.OneIn(2) ? "delete" : random_.OneIn(2) ? "compact" : "delete,compact");
}

void CompactedTopicClient::Alter(const std::string& name, const std::string& value) {
  v1::UpdateConfigRequest request;
  request.mutable_resource()->mutable_topic()->set_topic_id(topic_);
  (*request.mutable_set_values())[name] = value;
  world_.Tell(place_, "sets ", name, '=', value);
  world_.connections().Call(place_, AnyMachine(), "/flotilla.v1.AdminService/UpdateConfig", request.SerializeAsString(), kTimeout,
                            [this, name](const CallOutcome& outcome) {
                              if (outcome.ok())
                                world_.tally().Add(name == "cleanup" ? "cleanup of a table set" : "compression of a table set");
                            });
}

bool CompactedTopicClient::IsWithoutKeys(const v1::Error& error) {
  if (!alters_ || error.reason() != v1::ERROR_REASON_UNSUPPORTED) return false;
  if (stopped_) Alter("cleanup", "compact");
  return true;
}

// On the condition that the key is as it was seen last.
void CompactedTopicClient::Change(const std::string& name, Key& key, bool may_delete) {
  if (stream_ == 0) return;
  ++key.changes;
  key.writing = next_value_++;
  key.absent = key.value == 0;
  key.deletes = may_delete && !key.absent && random_.OneIn(4);
  v1::ProduceRequest request;
  request.mutable_topic()->set_topic_id(topic_);
  v1::ProduceItem& item = *request.add_items();
  v1::Record& record = *item.mutable_batch()->mutable_records()->add_records();
  record.set_key(name);
  if (!key.deletes) record.set_value(std::to_string(key.writing) + '|' + std::string(random_.Below(100), 'x'));
  if (alters_ && !stopped_ && key.maybe.empty() && key.may_come.empty() && random_.OneIn(2)) {
    // The stronger condition that nothing at all was written since: it needs no keys.
    item.set_partition(PartitionForKey(name, partitions_));
    item.set_expected_next_offset(std::max(ends_[item.partition()], often_.next[item.partition()]));
  } else if (key.absent) {
    item.set_expected_key_absent(true);
  } else {
    item.set_expected_key_offset(key.offset);
  }
  const int64_t correlation = next_correlation_++;
  sent_[correlation] = name;
  world_.Tell(place_, "writes ", name, '=', key.deletes ? 0 : key.writing, " if it has ", key.value, " at ", key.offset, " as #",
              correlation);
  world_.connections().Produce(stream_, correlation, request, kTimeout);
  world_.events().After(kTimeout + 2 * kSecond, [this, stream = stream_, correlation] {
    if (stream_ != stream || !sent_.contains(correlation)) return;
    world_.connections().Close(stream);
    OnBroken(stream);
  });
}

void CompactedTopicClient::OnAnswer(uint64_t stream, v1::ProduceStreamResponse answer) {
  if (stream != stream_) return;
  const auto at = sent_.find(answer.correlation_id());
  if (at == sent_.end()) return;
  const std::string name = at->second;
  sent_.erase(at);
  Key& key = keys_.at(name);
  const uint64_t value = std::exchange(key.writing, 0);
  const v1::ProduceResult* result = answer.has_error() ? nullptr : &answer.response().results(0);
  const v1::Error* error = result == nullptr ? &answer.error() : result->has_error() ? &result->error() : nullptr;
  world_.Tell(place_, "#", answer.correlation_id(), error == nullptr ? " OK" : " " + error->message());
  if (error == nullptr) {
    world_.tally().Add("key changed on a condition");
    key.value = key.deletes ? 0 : value;
    key.offset = result->placements(0).base_offset();
    ends_[result->placements(0).partition()] = key.offset + 1;
    key.maybe.clear();
    return;
  }
  if (error->reason() == v1::ERROR_REASON_KEY_CHANGED) {
    world_.tally().Add("change of a key refused");
    const v1::Placement& placement = result->placements(0);
    const bool exists = placement.has_current();
    return Learn(name, exists ? NumberIn(placement.current().record()) : 0, exists ? placement.current().offset() : -1, "KEY_CHANGED");
  }
  if (error->reason() == v1::ERROR_REASON_OFFSET_MISMATCH || IsWithoutKeys(*error)) return;
  if (error->retry() == v1::RETRY_SAFE) {
    // The node may be one that is in no cluster: the next stream goes to any.
    if (sent_.empty() && random_.OneIn(4)) world_.connections().Close(std::exchange(stream_, 0));
    return;
  }
  if (error->retry() == v1::RETRY_NEVER) {
    return world_.verdict().Violated("a key can be changed", name, ": ", v1::ErrorReason_Name(error->reason()), ": ", error->message());
  }
  (key.absent ? key.may_come : key.maybe).insert(key.deletes ? 0 : value);
}

void CompactedTopicClient::OnBroken(uint64_t stream) {
  if (stream != stream_) return;
  stream_ = 0;
  for (const auto& [correlation, name] : std::exchange(sent_, {})) {
    Key& key = keys_.at(name);
    const uint64_t value = std::exchange(key.writing, 0);
    (key.absent ? key.may_come : key.maybe).insert(key.deletes ? 0 : value);
  }
}

void CompactedTopicClient::Learn(const std::string& name, uint64_t value, int64_t offset, const char* how) {
  Key& key = keys_.at(name);
  const bool known = value == key.value || key.maybe.contains(value) || key.may_come.contains(value);
  if (!known) {
    return world_.verdict().Violated("the newest record of a key is told", how, " says that ", name, " has ", value, " at ", offset,
                                     "; it has ", key.value, " at ", key.offset);
  }
  if (value == key.value && value != 0 && offset != key.offset) {
    return world_.verdict().Violated("kept records keep their offsets", how, " says that ", name, " stands at ", offset, ", not ",
                                     key.offset);
  }
  if (value != key.value) key.maybe.clear();  // writes that expect another record can no longer succeed
  key.may_come.erase(value);
  key.value = value;
  key.offset = offset;
}

void CompactedTopicClient::Lookup(const std::string& name) {
  Key& key = keys_.at(name);
  if (key.looking || key.writing != 0) return;
  key.looking = true;
  v1::LookupRequest request;
  request.mutable_topic()->set_topic_id(topic_);
  request.add_keys(name);
  world_.connections().Call(place_, AnyMachine(), "/flotilla.v1.ConsumeService/Lookup", request.SerializeAsString(), kTimeout,
                            [this, name, changes = key.changes](const CallOutcome& outcome) {
                              Key& asked = keys_.at(name);
                              asked.looking = false;
                              v1::LookupResponse response;
                              if (!outcome.ok() || !response.ParseFromString(outcome.response) || response.results(0).has_error()) return;
                              world_.tally().Add("key looked up");
                              // It may have been changed since.
                              if (asked.writing != 0 || changes != asked.changes) return;
                              const v1::LookupResult& result = response.results(0);
                              const bool exists = result.has_record();
                              Learn(name, exists ? NumberIn(result.record().record()) : 0, exists ? result.record().offset() : -1,
                                    "Lookup");
                            });
}

// --- Readers

void CompactedTopicClient::Follow(Follower& follower, const std::function<void()>& then) {
  follower.polling = true;
  v1::FetchRequest request;
  for (int32_t i = 0; i < partitions_; ++i) {
    v1::FetchPartition& partition = *request.add_partitions();
    partition.mutable_topic()->set_topic_id(topic_);
    partition.set_partition(i);
    partition.mutable_start()->set_offset(follower.next[i]);
    partition.set_read_since_ms(follower.since_ms[i]);
  }
  request.set_max_wait_ms(0);
  request.set_max_bytes(static_cast<int32_t>(1 + random_.Below(3000)));
  world_.connections().Fetch(place_, AnyMachine(), request, kTimeout, [this, &follower, then](const FetchOutcome& outcome) {
    follower.polling = false;
    if (outcome.broken || outcome.error) return then();
    for (const flotilla::broker::FetchedPartition& fetched : outcome.answer.partitions) {
      const int32_t number = fetched.partition;
      if (RefusalOf(fetched.status) == Refusal::kReadTooLong) {
        world_.tally().Add("reader began its table anew");
        follower = Follower();
        break;
      }
      if (fetched.status.reason() == Reason::kOffsetOutOfRange) {
        world_.verdict().Violated("nothing is trimmed that nobody trimmed", "a reader of a table at ", follower.next[number],
                                  " hears: ", fetched.status);
      }
      if (!fetched.status.ok()) continue;
      int64_t at = follower.next[number];
      for (const partition::FetchedBatch& batch : fetched.batches) {
        const auto base = static_cast<int64_t>(batch.base_offset.value());
        const std::optional<v1::RecordSet> set = RecordsIn(batch.header, batch.records.view());
        if (!set || set->records_size() != static_cast<int>(batch.record_count) || base + batch.record_count <= at) {
          world_.verdict().Violated("batches of a table come in order and decode", "a batch at ", base, " behind ", at);
          return;
        }
        for (int i = 0; i < set->records_size(); ++i) {
          if (base + i < at) continue;
          const v1::Record& record = set->records(i);
          if (record.has_value()) follower.table[record.key()] = NumberIn(record);
          else follower.table.erase(record.key());
        }
        at = base + batch.record_count;
      }
      const auto next = static_cast<int64_t>(fetched.next_offset.value());
      if (next < at) world_.verdict().Violated("next_offset is behind the last record", "it is ", next, " behind ", at);
      follower.next[number] = next;
      follower.since_ms[number] = fetched.read_since_ms;
    }
    then();
  });
}

// --- The end: each key is written once more, so that its value is known. Then all reads must agree.

void CompactedTopicClient::Settle() {
  if (topic_.empty()) return;
  if (stream_ == 0) stream_ = world_.connections().OpenProduce(place_, AnyMachine(), *this);
  bool settled = true;
  for (auto& [name, key] : keys_) {
    // A pending write is in flight for a few seconds at most and requires an absent key, so each key gets a record.
    if (key.value != 0 && key.maybe.empty()) continue;
    settled = false;
    if (key.writing == 0) Change(name, key, false);
    break;
  }
  if (settled && sent_.empty()) return ReadAnew();
  world_.events().After(About(kAgainAfter), [this] { Settle(); });
}

void CompactedTopicClient::ReadAnew() {
  missing_ = "a table is not read";
  if (often_.polling) {
    world_.events().After(kAgainAfter, [this] { ReadAnew(); });
    return;
  }
  Follow(anew_, [this] {
    Follow(often_, [this] {
      std::map<std::string, uint64_t> truth;
      for (const auto& [name, key] : keys_) truth[name] = key.value;
      // The consumer has not reached the end, or its state is stale.
      if (anew_.table != truth || often_.table != truth) {
        world_.events().After(About(kAgainAfter), [this] { ReadAnew(); });
        return;
      }
      Scan("", {});
    });
  });
}

void CompactedTopicClient::Scan(const std::string& token, const std::map<std::string, uint64_t>& found) {
  missing_ = "a table is not listed";
  v1::ScanRequest request;
  request.mutable_topic()->set_topic_id(topic_);
  request.set_key_prefix("key-");
  request.set_page_size(static_cast<int32_t>(1 + random_.Below(5)));
  request.set_page_token(token);
  world_.connections().Call(place_, AnyMachine(), "/flotilla.v1.ConsumeService/Scan", request.SerializeAsString(), kTimeout,
                            [this, token, found](const CallOutcome& outcome) {
                              v1::ScanResponse response;
                              if (!outcome.ok() || !response.ParseFromString(outcome.response)) {
                                if (outcome.error && outcome.error->retry() == v1::RETRY_NEVER && !IsWithoutKeys(*outcome.error)) {
                                  world_.verdict().Violated("keys can be listed", outcome.ToString());
                                }
                                world_.events().After(About(kAgainAfter), [this, token, found] { Scan(token, found); });
                                return;
                              }
                              std::map<std::string, uint64_t> all = found;
                              for (const v1::StoredRecord& record : response.records()) {
                                if (!all.emplace(record.record().key(), NumberIn(record.record())).second) {
                                  world_.verdict().Violated("each key is listed once", record.record().key());
                                }
                              }
                              if (!response.next_page_token().empty()) return Scan(response.next_page_token(), all);
                              Compare(all, "Scan");
                              world_.tally().Add("table compared");
                              if (stream_ != 0) world_.connections().Close(std::exchange(stream_, 0));
                              missing_.clear();
                            });
}

void CompactedTopicClient::Compare(const std::map<std::string, uint64_t>& table, const char* whose) {
  for (const auto& [name, key] : keys_) {
    const auto found = table.find(name);
    const uint64_t value = found == table.end() ? 0 : found->second;
    if (value != key.value) {
      world_.verdict().Violated("the newest record of a key is told", whose, " has ", value, " for ", name, "; it is ", key.value);
    }
  }
}

}  // namespace flotilla::sim::broker
