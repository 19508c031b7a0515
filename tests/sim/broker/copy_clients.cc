#include "tests/sim/broker/copy_clients.h"

#include <algorithm>
#include <utility>

#include "flotilla/v1/admin.pb.h"
#include "tests/sim/broker/batches.h"

namespace flotilla::sim::broker {

void CopyClient::Call(const std::string& method, const google::protobuf::Message& request, std::function<void(const CallOutcome&)> then) {
  world_.connections().Call(place_, AnyMachine(), "/flotilla.v1." + method, request.SerializeAsString(), kCopyCallTimeout,
                            [this, method, done = std::move(then)](const CallOutcome& outcome) {
                              world_.Tell(place_, method, ": ", outcome.ToString());
                              done(outcome);
                            });
}

void CopyClient::Send(const std::vector<v1::ProduceItem>& items, OnOutcomes then) {
  stream_ = world_.connections().OpenProduce(place_, AnyMachine(), *this);
  outcomes_.assign(items.size(), {});
  unanswered_ = items.size();
  on_outcomes_ = std::move(then);
  int64_t correlation_id = 0;
  for (const v1::ProduceItem& item : items) {
    v1::ProduceRequest request;
    request.mutable_topic()->set_name(kCopyTopic);
    *request.add_items() = item;
    world_.Tell(place_, "sends ", item.has_copy() ? item.copy().ShortDebugString() : "an ordinary write");
    world_.connections().Produce(stream_, ++correlation_id, request, kCopyCallTimeout);
  }
  world_.events().After(kCopyCallTimeout + kSecond, [this, stream = stream_] { OnBroken(stream); });
}

void CopyClient::OnAnswer(uint64_t stream, v1::ProduceStreamResponse answer) {
  if (stream != stream_) return;
  ItemOutcome& outcome = outcomes_.at(static_cast<size_t>(answer.correlation_id() - 1));
  outcome.call.broken = false;
  if (answer.has_error()) {
    outcome.call.error = answer.error();
  } else if (const v1::ProduceResult& result = answer.response().results(0); result.has_error()) {
    outcome.call.error = result.error();
  } else {
    outcome.base_offset = result.placements(0).base_offset();
  }
  world_.Tell(place_, "item ", answer.correlation_id(), ": ", outcome.call.ToString(), " at ", outcome.base_offset);
  if (--unanswered_ == 0) OnBroken(stream);
}

void CopyClient::OnBroken(uint64_t stream) {
  if (stream != stream_) return;
  world_.connections().Close(std::exchange(stream_, 0));
  std::exchange(on_outcomes_, nullptr)(std::exchange(outcomes_, {}));
}

void CopyClient::Soon(std::function<void()> work, Time mean) {
  if (!facts_.finished) world_.events().After(About(mean), std::move(work));
}

void CopyClient::ExpectTransient(const CallOutcome& outcome) {
  if (!outcome.error || outcome.error->retry() != v1::RETRY_NEVER) return;
  world_.verdict().Violated("no error stops a client of a copy", "client ", number(), ": ", outcome.ToString());
}

// --- The operator

v1::CopyInfo CopyOperator::Info() {
  v1::CopyInfo info;
  info.mutable_origin()->set_kind(v1::COPY_ORIGIN_KIND_FLOTILLA);
  info.mutable_origin()->set_cluster_id("the source");
  info.mutable_origin()->set_topic_name(kCopyTopic);
  return info;
}

void CopyOperator::Start() {
  if (stopped_) {
    facts_.finished = true;
    return;
  }
  v1::CreateTopicRequest request;
  request.mutable_topic()->set_name(kCopyTopic);
  request.set_partition_count(1);
  request.set_replication_factor(3);
  request.set_request_id(kCopyTopic);
  if (ledger_.compacted()) (*request.mutable_config())["cleanup"] = "compact";
  *request.mutable_copy() = Info();
  Call("AdminService/CreateTopic", request, [this](const CallOutcome& outcome) {
    v1::CreateTopicResponse created;
    // There is no cluster yet, or its feature level is too low.
    if (!outcome.ok() || !created.ParseFromString(outcome.response)) return Soon([this] { Start(); });
    world_.other_partitions.emplace_back(created.topic().topic().topic_id(), 0);
    facts_.topic_exists = true;
    Rest(world_.now() + About(3 * kSecond));
  });
}

void CopyOperator::Rest(Time until) {
  if (stopped_ && ledger_.generation(ledger_.current()).copied) {
    facts_.settled = true;
    return;
  }
  if (!stopped_ && world_.now() < until) return Soon([this, until] { Rest(until); });
  if (random_.OneIn(3)) Trim();
  SetMode(v1::TOPIC_MODE_READ_ONLY, [this] { Barrier(std::bind_front(&CopyOperator::OnFinalEnd, this)); });
}

// Replicas then get the mode epoch from snapshots.
void CopyOperator::Trim() {
  const int64_t end = ledger_.generation(ledger_.current()).acknowledged_end;
  v1::TrimPartitionRequest request;
  request.mutable_partition()->mutable_topic()->set_name(kCopyTopic);
  request.set_before_offset(end - std::min(end, static_cast<int64_t>(random_.Below(20))));
  facts_.trimmed_to = std::max(facts_.trimmed_to, request.before_offset());
  Call("AdminService/TrimPartition", request, [](const CallOutcome&) {});
}

void CopyOperator::SetMode(v1::TopicMode mode, const std::function<void()>& then) {
  v1::SetTopicModeRequest request;
  request.mutable_topic()->set_name(kCopyTopic);
  request.set_mode(mode);
  request.set_expected_version(mode_epoch_);
  Call("AdminService/SetTopicMode", request, [this, mode, then](const CallOutcome& outcome) {
    // Nobody else changes the mode, so a mismatch means that an earlier attempt has succeeded.
    if (!outcome.ok() && !Is(outcome, v1::ERROR_REASON_VERSION_MISMATCH)) {
      ExpectTransient(outcome);
      return Soon(std::bind_front(&CopyOperator::SetMode, this, mode, then));
    }
    ++mode_epoch_;
    then();
  });
}

void CopyOperator::Barrier(const std::function<void(int64_t)>& then) {
  v1::ProduceItem item;
  item.set_partition(0);
  item.mutable_copy()->set_mode_epoch(mode_epoch_);
  item.mutable_copy()->set_barrier(true);
  Send({item}, [this, then](const std::vector<ItemOutcome>& outcomes) {
    if (outcomes[0].call.ok()) return then(outcomes[0].base_offset);
    ExpectTransient(outcomes[0].call);
    Soon(std::bind_front(&CopyOperator::Barrier, this, then));
  });
}

void CopyOperator::OnFinalEnd(int64_t end) {
  ledger_.EndGeneration(end);
  const auto compare = [this, end](int64_t again) {
    if (again != end) world_.verdict().Violated("the end of a read-only topic is final", "barriers returned ", end, " and ", again);
    OpenGeneration();
  };
  Soon(std::bind_front(&CopyOperator::Barrier, this, compare), kSecond);
}

void CopyOperator::OpenGeneration() {
  ledger_.OpenGeneration();
  const bool copied = ledger_.generation(ledger_.current()).copied;
  SetMode(copied ? v1::TOPIC_MODE_COPY : v1::TOPIC_MODE_WRITABLE, [this, copied] {
    if (copied) facts_.assignment = {.generation = ledger_.current(), .mode_epoch = mode_epoch_};
    world_.tally().Add(copied ? "promoted topic became a copy again" : "copy promoted");
    Rest(world_.now() + About(3 * kSecond));
  });
}

// --- Copiers

// The end offset of the copy is the only progress.
void Copier::Start() {
  if (!facts_.topic_exists) return Soon([this] { Start(); });
  if (stopped_ || random_.OneIn(5)) assignment_ = facts_.assignment;
  v1::ListOffsetsRequest request;
  v1::ListOffsetsItem& item = *request.add_items();
  item.mutable_topic()->set_name(kCopyTopic);
  item.mutable_position()->set_point(v1::START_POINT_LATEST);
  Call("ConsumeService/ListOffsets", request, [this](const CallOutcome& outcome) {
    v1::ListOffsetsResponse response;
    if (!outcome.ok() || !response.ParseFromString(outcome.response) || response.results(0).has_error()) return Soon([this] { Start(); });
    CopyFrom(response.results(0).offsets().offset());
  });
}

void Copier::CopyFrom(int64_t end) {
  const CopyLedger::Generation& generation = ledger_.generation(assignment_.generation);
  while (!stopped_ && generation.source_end <= end + 10 && generation.source_end + 1000 > end)
    ledger_.GrowSource(assignment_.generation, random_);
  std::vector<v1::ProduceItem> items;
  std::vector<int64_t> ends;
  for (uint64_t count = random_.Between(1, 4); count > 0 && end < generation.source_end; --count) {
    items.push_back(NextItem(&end));
    ends.push_back(end);
  }
  if (items.empty()) return Soon([this] { Start(); });
  Send(items, std::bind_front(&Copier::OnCopied, this, ends));
}

v1::ProduceItem Copier::NextItem(int64_t* end) {
  const CopyLedger::Generation& generation = ledger_.generation(assignment_.generation);
  auto at = generation.source.lower_bound(*end);
  int64_t base =
      std::min(at == generation.source.end() ? generation.source_end : at->first, *end + int64_t{flotilla::limits::kGapOffsetsMax});
  if (base > *end + 1 && random_.OneIn(4)) --base;  // a part of the gap
  v1::ProduceItem item;
  item.set_partition(0);
  v1::CopyAppend& copy = *item.mutable_copy();
  copy.set_mode_epoch(assignment_.mode_epoch);
  copy.set_expected_end_offset(*end);
  copy.set_base_offset(base);
  *end = base;
  if (at == generation.source.end() || at->first != base) return item;
  copy.set_append_timestamp_ms(at->second.append_ms);
  v1::RecordSet set;
  // The copiers slice the source's batches differently.
  for (uint64_t count = random_.Between(1, 5); count > 0 && at != generation.source.end(); --count, ++at, ++*end) {
    if (at->first != *end || at->second.append_ms != copy.append_timestamp_ms()) break;
    (*set.add_records() = MakeRecord(at->second.number, at->second.number % 100)).set_key(at->second.key);
  }
  FillBatch(set, random_.OneIn(3) ? v1::CODEC_ZSTD : v1::CODEC_NONE, item.mutable_batch());
  return item;
}

void Copier::OnCopied(const std::vector<int64_t>& ends, const std::vector<ItemOutcome>& outcomes) {
  for (size_t i = 0; i < outcomes.size(); ++i) {
    const CallOutcome& outcome = outcomes[i].call;
    if (outcome.ok()) {
      ledger_.Copied(assignment_.generation, ends[i]);
      world_.tally().Add("copy append acknowledged");
    } else if (Is(outcome, v1::ERROR_REASON_OFFSET_MISMATCH)) {
      world_.tally().Add("copier overtaken");
    } else if (Is(outcome, v1::ERROR_REASON_MODE_CHANGED)) {
      world_.tally().Add("stale copier rejected");
    } else {
      ExpectTransient(outcome);
    }
  }
  if (!outcomes.back().call.ok()) return Soon([this] { Start(); });
  Soon([this, end = ends.back()] { CopyFrom(end); });
}

// --- Ordinary writes

void CopyWriter::Start() {
  if (stopped_) return;
  if (!facts_.topic_exists) return Soon([this] { Start(); });
  std::vector<uint64_t> numbers(random_.Between(1, 4));
  std::vector<v1::ProduceItem> items;
  for (uint64_t& write : numbers) {
    write = ledger_.NewWrite();
    v1::ProduceItem& item = items.emplace_back();
    item.set_partition(0);
    (*item.mutable_batch()->mutable_records()->add_records() = MakeRecord(write, 10)).set_key("write " + std::to_string(write));
  }
  Send(items, [this, numbers](const std::vector<ItemOutcome>& outcomes) {
    for (size_t i = 0; i < outcomes.size(); ++i) {
      const CallOutcome& outcome = outcomes[i].call;
      if (outcome.ok()) ledger_.Written(numbers[i], outcomes[i].base_offset);
      if (outcome.nothing_done()) ledger_.Rejected(numbers[i]);
      const bool by_mode = Is(outcome, v1::ERROR_REASON_TOPIC_IS_COPY) || Is(outcome, v1::ERROR_REASON_TOPIC_READ_ONLY);
      by_mode ? world_.tally().Add("write rejected by the topic's mode") : ExpectTransient(outcome);
    }
    Soon([this] { Start(); });
  });
}

// --- The reader

void CopyReader::Read(int64_t offset) {
  if (!facts_.topic_exists) return Soon([this] { Start(); });
  if (facts_.settled && !std::exchange(final_pass_, true)) offset = 0;
  v1::FetchRequest request;
  v1::FetchPartition& asked = *request.add_partitions();
  asked.mutable_topic()->set_name(kCopyTopic);
  asked.mutable_start()->set_offset(offset);
  request.set_max_wait_ms(static_cast<int32_t>(random_.Below(stopped_ ? 50 : 500)));
  if (!stopped_) request.set_max_bytes(static_cast<int32_t>(1 + random_.Below(3000)));
  world_.connections().Fetch(place_, AnyMachine(), request, kCopyCallTimeout, std::bind_front(&CopyReader::OnFetched, this, offset));
}

void CopyReader::OnFetched(int64_t offset, const FetchOutcome& outcome) {
  const auto read_soon = [this](int64_t next) { Soon(std::bind_front(&CopyReader::Read, this, next)); };
  if (outcome.answer.partitions.empty()) return read_soon(offset);
  const flotilla::broker::FetchedPartition& fetched = outcome.answer.partitions[0];
  if (fetched.status.reason() == Reason::kOffsetOutOfRange) {
    const auto log_start = static_cast<int64_t>(fetched.log_start_offset.value());
    if (offset >= log_start || log_start > facts_.trimmed_to) world_.verdict().Violated("a copy loses nothing", fetched.status);
    return read_soon(log_start);
  }
  if (!fetched.status.ok()) return read_soon(offset);
  CopyLedger::Records records;
  for (const partition::FetchedBatch& batch : fetched.batches) {
    const v1::RecordSet set = RecordsIn(batch.header, batch.records.view()).value_or(v1::RecordSet());
    auto at = static_cast<int64_t>(batch.base_offset.value());
    for (const v1::Record& record : set.records()) {
      records[at++] = {.number = NumberIn(record), .key = record.key(), .append_ms = batch.header.append_timestamp_ms};
    }
  }
  const auto next = static_cast<int64_t>(fetched.next_offset.value());
  world_.Tell(place_, "fetched ", records.size(), " records of the copy from ", offset, " to ", next);
  ledger_.Fetched(offset, next, records, static_cast<int64_t>(fetched.high_watermark.value()));
  if (final_pass_ && next == ledger_.generation(ledger_.current()).source_end) {
    world_.tally().Add("copy compared with its source");
    facts_.finished = true;
  }
  // Another leader must return the same records.
  const uint64_t back = !stopped_ && random_.OneIn(10) ? random_.Below(200) : 0;
  read_soon(next - std::min(next, static_cast<int64_t>(back)));
}

}  // namespace flotilla::sim::broker
