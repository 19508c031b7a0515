#include "server/broker/data/fetch_session.h"

#include <algorithm>
#include <string>
#include <utility>

#include "server/broker/limits.h"
#include "server/broker/messages/describe.h"
#include "server/broker/routing/call_board.h"
#include "server/errors/refusal.h"

namespace flotilla::broker {
namespace {

Status Negative(std::string_view field, int64_t value) {
  return InvalidField(field, std::to_string(value) + " is negative; offsets, durations and counts begin at 0");
}

Status CheckRequest(const v1::FetchRequest& request) {
  const auto parts = static_cast<size_t>(request.partitions_size());
  if (parts == 0) return WrongField("partitions", "no partitions to fetch; name at least one");
  if (parts > limits::kRequestItemsMax) {
    return OverLimit("partitions",
                     std::to_string(parts) + " partitions; the limit is " + std::to_string(limits::kRequestItemsMax) + " in one fetch",
                     parts, limits::kRequestItemsMax);
  }
  for (const auto& [name, value] :
       {std::pair{"min_bytes", request.min_bytes()}, std::pair{"max_bytes", request.max_bytes()},
        std::pair{"max_wait_ms", request.max_wait_ms()}, std::pair{"receive_bytes_max", request.receive_bytes_max()}}) {
    if (value < 0) return Negative(name, value);
  }
  return IsolationOf(request.isolation_level()).status();
}

}  // namespace

Result<partition::StartPosition> StartOf(const v1::StartPosition& start) {
  switch (start.position_case()) {
    case v1::StartPosition::kOffset:
      if (start.offset() < 0) return Negative("offset", start.offset());
      return partition::StartPosition(Offset{static_cast<uint64_t>(start.offset())});
    case v1::StartPosition::kTimestampMs:
      if (start.timestamp_ms() == -1 || start.timestamp_ms() == kNoTimestamp) {
        return InvalidField("timestamp_ms", std::to_string(start.timestamp_ms()) + " stands for no timestamp; use another, or a point");
      }
      return partition::StartPosition(partition::AtTime{start.timestamp_ms()});
    case v1::StartPosition::kLastRecords:
      if (start.last_records() < 0) return Negative("last_records", start.last_records());
      return partition::StartPosition(partition::LastRecords{static_cast<uint64_t>(start.last_records())});
    case v1::StartPosition::kPoint:
      if (start.point() == v1::START_POINT_LATEST) return partition::StartPosition(partition::Latest{});
      return partition::StartPosition(partition::Earliest{});
    case v1::StartPosition::POSITION_NOT_SET: break;
  }
  return partition::StartPosition(partition::Earliest{});
}

Result<IsolationLevel> IsolationOf(v1::IsolationLevel level) {
  switch (level) {
    case v1::ISOLATION_LEVEL_UNSPECIFIED:
    case v1::ISOLATION_LEVEL_READ_COMMITTED: return IsolationLevel::kReadCommitted;
    case v1::ISOLATION_LEVEL_READ_UNCOMMITTED: return IsolationLevel::kReadUncommitted;
    default: return InvalidField("isolation_level", std::to_string(level) + " is not known; use READ_COMMITTED or READ_UNCOMMITTED");
  }
}

std::optional<Offset> LastStableOffsetOf(const partition::FetchResult& result) {
  return result.oldest_open ? std::optional(result.oldest_open->first_offset) : std::nullopt;
}

size_t BytesOf(const std::vector<partition::FetchedBatch>& batches) {
  size_t bytes = 0;
  for (const partition::FetchedBatch& batch : batches) bytes += batch.records.size();
  return bytes;
}

void FillFetched(const partition::FetchResult& result, FetchedPartition* fetched) {
  fetched->start_offset = result.start_offset;
  fetched->next_offset = result.next_offset;
  fetched->log_start_offset = result.log_start_offset;
  fetched->high_watermark = result.high_watermark;
  fetched->last_stable_offset = LastStableOffsetOf(result);
  fetched->read_since_ms = result.read_since_ms;
  fetched->caught_up = result.caught_up && result.next_offset == result.high_watermark;
}

void Fetches::Begin(uint64_t ticket, const v1::FetchRequest& request, const Caller& caller, FetchDone done, const Status& synced) {
  if (Status status = CheckRequest(request); !status.ok()) {
    return around_.executor.Post([done = std::move(done), status] { done(status); });
  }
  ++totals_.requests;
  Fetch& fetch = fetches_[ticket];
  fetch.caller = caller;
  fetch.done = std::move(done);
  fetch.require_leader = caller.require_leader;
  fetch.skip_caught_up = request.skip_caught_up();
  fetch.isolation = *IsolationOf(request.isolation_level());
  fetch.max_bytes = request.max_bytes() == 0 ? limits::kFetchBytesDefault
                                             : std::min<size_t>(static_cast<size_t>(request.max_bytes()), limits::kFetchBytesMax);
  fetch.min_bytes = std::clamp<size_t>(static_cast<size_t>(request.min_bytes()), 1, fetch.max_bytes);
  const int32_t wait_ms =
      request.has_max_wait_ms() ? std::min(request.max_wait_ms(), limits::kFetchWaitMillisMax) : limits::kFetchWaitMillisDefault;
  // A long poll ends with an answer, not with a deadline.
  fetch.deadline = around_.time.At(caller.deadline - limits::kLongPollMargin);
  // A leader elsewhere that has nothing says so at the end of the wait: that answer has to be here by the deadline.
  fetch.wait_until = std::min(around_.time.In(std::chrono::milliseconds(wait_ms)),
                              around_.time.At(caller.deadline - limits::kLongPollMargin - limits::kForwardedFetchMargin));
  fetch.parts.resize(static_cast<size_t>(request.partitions_size()));
  fetch.gathering = fetch.parts.size() > 1;
  fetch.gather_until = std::min(around_.time.In(limits::kFetchGatherMax), fetch.deadline);
  const metadata::Image& image = *around_.metadata.image();
  for (size_t i = 0; i < fetch.parts.size(); ++i) {
    const v1::FetchPartition& wanted = request.partitions(static_cast<int>(i));
    Part& part = fetch.parts[i];
    part.result.topic = wanted.topic();
    part.result.partition = wanted.partition();
    part.max_bytes = wanted.max_bytes() <= 0 ? fetch.max_bytes : std::min<size_t>(static_cast<size_t>(wanted.max_bytes()), fetch.max_bytes);
    part.max_bytes = std::min(part.max_bytes, partition::limits::kFetchBytesMax);
    const Result<partition::StartPosition> start = StartOf(wanted.start());
    const Result<metadata::PartitionKey> key = FindPartition(wanted.topic(), wanted.partition(), image);
    if (!start.ok() || !key.ok()) {
      part.stage = Stage::kFailed;
      part.result.status = start.ok() ? MissingOrUnsure(key.status(), synced) : start.status();
      continue;
    }
    part.key = *key;
    part.read_since_ms = wanted.read_since_ms();
    part.result.topic = RefOf(*image.FindTopic(key->topic));
    Read(ticket, &fetch, i, *start);
  }
  Settle(ticket, &fetch);
}

void Fetches::Read(uint64_t ticket, Fetch* fetch, size_t index, const partition::StartPosition& start) {
  Part& part = fetch->parts[index];
  const uint64_t token = next_token_++;
  places_[token] = {.fetch = ticket, .part = index};
  part.stage = Stage::kReading;
  // With one partition it waits for all that is wanted; with several for anything, and is asked again for more.
  size_t min_bytes = fetch->gathering ? 0 : 1;
  if (fetch->parts.size() == 1) min_bytes = fetch->min_bytes - std::min(fetch->min_bytes - 1, part.bytes);
  if (part.result.caught_up) min_bytes = 0;  // a leader whose clock is ahead came back a tick early; its proof stands
  part.read = around_.reads.Fetch({.partition = part.key,
                                   .start = start,
                                   .min_bytes = min_bytes,
                                   .max_bytes = part.max_bytes - part.bytes,
                                   .max_wait = fetch->gathering ? Duration::zero() : around_.time.Until(fetch->wait_until),
                                   .read_since_ms = part.read_since_ms,
                                   .deadline = fetch->deadline,
                                   .require_leader = fetch->require_leader,
                                   .isolation = fetch->isolation},
                                  fetch->caller, token, *this);
}

void Fetches::OnRead(uint64_t token, ReadAnswer answer) {
  const auto at = places_.find(token);
  if (at == places_.end()) return;
  const ReadPlace place = at->second;
  places_.erase(at);
  Fetch& fetch = fetches_.at(place.fetch);
  Part& part = fetch.parts[place.part];
  if (part.proving) {
    TakeProof(&part, answer);
  } else {
    Take(&part, std::move(answer));
  }
  Settle(place.fetch, &fetch);
}

void Fetches::Take(Part* part, ReadAnswer answer) {
  part->read = 0;
  const bool continues = std::exchange(part->reached, true);
  part->remote = answer.remote;
  part->epoch = answer.epoch;
  const bool first = part->result.batches.empty();
  if (!answer.status.ok()) {
    // What was read before stands; the error will be met again by who goes on from there.
    if (first) {
      part->result.status = answer.status;
      FillFetched(answer.result, &part->result);
      part->result.caught_up = false;
    }
    part->stage = Stage::kFailed;
    return;
  }
  // An earlier read may have skipped aborted records without returning a batch.
  const Offset start = continues ? part->result.start_offset : answer.result.start_offset;
  const bool proven = part->result.caught_up && answer.result.next_offset == part->result.next_offset;
  FillFetched(answer.result, &part->result);
  part->result.start_offset = start;
  part->result.caught_up |= proven && answer.result.next_offset == answer.result.high_watermark;
  part->read_since_ms = answer.result.read_since_ms;
  part->bytes += BytesOf(answer.result.batches);
  std::move(answer.result.batches.begin(), answer.result.batches.end(), std::back_inserter(part->result.batches));
  part->stage = Stage::kFilled;
}

bool Fetches::Gathered(const Fetch& fetch) const {
  if (fetch.gather_until <= around_.time.now()) return true;
  return std::none_of(fetch.parts.begin(), fetch.parts.end(),
                      [this](const Part& part) { return part.stage == Stage::kReading && !around_.reads.Leaderless(part.read); });
}

bool Fetches::Complete(const Fetch& fetch) const {
  size_t bytes = 0;
  bool reading = false;
  bool reached = false;
  for (const Part& part : fetch.parts) {
    if (part.stage == Stage::kFailed && part.result.batches.empty()) return true;
    bytes += part.bytes;
    reading |= part.stage == Stage::kReading;
    reached |= part.reached;
  }
  if (bytes >= fetch.min_bytes || !reading) return true;
  // Leaders say at the end of the wait that there is nothing, and that they are sure: a moment for that to arrive.
  const raft::Tick end = std::min(fetch.wait_until + around_.time.Ticks(limits::kForwardedFetchMargin), fetch.deadline);
  return end <= around_.time.now() && (reached || fetch.deadline <= around_.time.now());
}

bool Fetches::Prove(uint64_t ticket, Fetch* fetch) {
  const auto unproven = [](const Part& part) {
    const FetchedPartition& result = part.result;
    return part.stage == Stage::kFilled && !result.caught_up && result.next_offset == result.high_watermark;
  };
  const bool records = std::any_of(fetch->parts.begin(), fetch->parts.end(), [](const Part& part) { return part.bytes != 0; });
  const auto ends = static_cast<size_t>(std::count_if(fetch->parts.begin(), fetch->parts.end(), unproven));
  if (ends == 0 || (records && (fetch->skip_caught_up || ends > limits::kFetchProofsMax))) return false;
  fetch->prove_until = std::max<raft::Tick>(std::min(around_.time.In(limits::kFetchGatherMax), fetch->deadline), 1);
  for (size_t i = 0; i < fetch->parts.size(); ++i) {
    Part& part = fetch->parts[i];
    if (!unproven(part)) continue;
    const uint64_t token = next_token_++;
    places_[token] = {.fetch = ticket, .part = i};
    part.proving = true;
    part.read = around_.reads.Locate(
        {.partition = part.key, .start = partition::Latest{}, .deadline = fetch->prove_until, .require_leader = fetch->require_leader},
        fetch->caller, token, *this);
  }
  return true;
}

void Fetches::TakeProof(Part* part, const ReadAnswer& answer) {
  part->read = 0;
  part->proving = false;
  if (!answer.status.ok()) return;  // what was read stands; whether it is all remains open
  part->result.high_watermark = std::max(part->result.high_watermark, answer.result.high_watermark);
  part->result.last_stable_offset = LastStableOffsetOf(answer.result);
  part->result.caught_up = part->result.next_offset == part->result.high_watermark;
}

void Fetches::Settle(uint64_t ticket, Fetch* fetch) {
  if (fetch->finish_posted || (fetch->gathering && !Gathered(*fetch))) return;
  if (fetch->prove_until != 0) {
    const bool proving = std::any_of(fetch->parts.begin(), fetch->parts.end(), [](const Part& part) { return part.proving; });
    if (proving && around_.time.now() < fetch->prove_until) return;
    return PostFinish(ticket, fetch);
  }
  fetch->gathering = false;
  // Those that gave what they had, while more is wanted and there is time, are asked again.
  size_t bytes = 0;
  bool failed = false;
  for (const Part& part : fetch->parts) {
    bytes += part.bytes;
    failed |= part.stage == Stage::kFailed;
  }
  const bool more = !failed && bytes < fetch->min_bytes && fetch->wait_until > around_.time.now();
  for (size_t i = 0; more && i < fetch->parts.size(); ++i) {
    Part& part = fetch->parts[i];
    if (part.stage == Stage::kFilled && part.bytes < part.max_bytes) Read(ticket, fetch, i, part.result.next_offset);
  }
  if (Complete(*fetch) && !Prove(ticket, fetch)) PostFinish(ticket, fetch);
}

// Others may be about to answer within this turn: what is there goes along.
void Fetches::PostFinish(uint64_t ticket, Fetch* fetch) {
  fetch->finish_posted = true;
  around_.executor.Post([this, ticket] { Finish(ticket); });
}

void Fetches::Finish(uint64_t ticket) {
  const auto found = fetches_.find(ticket);
  if (found == fetches_.end()) return;
  Fetch fetch = std::move(found->second);
  fetches_.erase(found);
  FetchAnswer answer;
  const metadata::Image& image = *around_.metadata.image();
  size_t room = fetch.max_bytes;
  for (Part& part : fetch.parts) {
    const bool leaderless = part.read != 0 && !part.proving && around_.reads.Leaderless(part.read);
    if (part.read != 0) around_.reads.Cancel(part.read);
    if (leaderless && part.result.batches.empty()) part.result.status = LeaderIsElsewhere(image, part.key, {});
    // Nothing is known of it, not even where it begins: to say where to go on would be a guess.
    if (!part.reached && part.result.status.ok()) {
      part.result.status = Status(Reason::kNoLeader, "the partition's leader did not respond as fast as the other leaders; retry");
    }
    // What one partition has taken from the limit, the next ones lack; the first batch of the answer is always there.
    auto& batches = part.result.batches;
    size_t kept = 0;
    while (kept < batches.size() && (batches[kept].records.size() <= room || (room == fetch.max_bytes && kept == 0))) {
      room -= std::min(room, batches[kept].records.size());
      ++kept;
    }
    if (kept < batches.size()) {
      part.result.next_offset = std::max(batches[kept].base_offset, part.result.start_offset);
      part.result.caught_up = false;
      batches.resize(kept);
    }
    for (const partition::FetchedBatch& batch : batches) {
      totals_.records += batch.record_count;
      totals_.bytes += batch.records.size();
    }
    if (part.remote.value() != 0) {
      answer.leaders.push_back(HintOf(image, part.result.topic, part.result.partition, {.node = part.remote, .epoch = part.epoch}));
    }
    answer.partitions.push_back(std::move(part.result));
  }
  std::erase_if(places_, [ticket](const auto& entry) { return entry.second.fetch == ticket; });
  fetch.done(std::move(answer));
}

void Fetches::Cancel(uint64_t ticket) {
  const auto found = fetches_.find(ticket);
  if (found == fetches_.end()) return;
  for (const Part& part : found->second.parts) {
    if (part.read != 0) around_.reads.Cancel(part.read);
  }
  std::erase_if(places_, [ticket](const auto& entry) { return entry.second.fetch == ticket; });
  fetches_.erase(found);
}

void Fetches::Tick() {
  for (auto& [ticket, fetch] : fetches_) {
    if (fetch.gathering || fetch.prove_until != 0 || fetch.wait_until <= around_.time.now()) Settle(ticket, &fetch);
  }
}

}  // namespace flotilla::broker
