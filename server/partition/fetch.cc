#include "server/partition/fetch.h"

#include <algorithm>
#include <string>
#include <utility>

#include "server/errors/refusal.h"
#include "server/partition/compaction/compacted_records.h"

namespace flotilla::partition {
namespace {

// How long a fetch waits for a download: 5 s in ticks of 50 ms. The download continues afterwards.
constexpr raft::Tick kDownloadTicks = 100;

Status OutOfRange(Offset offset, Offset log_start, Offset high_watermark) {
  return Status(Reason::kOffsetOutOfRange, "offset " + std::to_string(offset.value()) + " is outside of [" +
                                               std::to_string(log_start.value()) + ", " + std::to_string(high_watermark.value()) +
                                               "]; seek to one of the ends")
      .With("offset", offset.value())
      .With("log_start_offset", log_start.value())
      .With("high_watermark", high_watermark.value());
}

FetchedBatch BatchOf(const CompactedRun& run) {
  return {.base_offset = run.base_offset,
          .record_count = run.record_count,
          .leader_epoch = run.leader_epoch,
          .min_timestamp_ms = run.min_timestamp_ms,
          .max_timestamp_ms = run.max_timestamp_ms,
          .header = run.header,
          .records = run.records};
}

Status BrokenKept(const storage::Entry& entry, const Status& why) {
  return Status(Reason::kDataLoss, "entry " + std::to_string(entry.index().value()) + " of group " +
                                       std::to_string(entry.header.group.value()) + ": " + std::string(why.message()));
}

// Whether all that it keeps is before `offset`. Nothing is decompressed for that.
bool EndsBy(const storage::Entry& compacted, Offset offset) {
  const Result<CompactedHeader> header = DecodeCompactedHeader(compacted.payload.view());
  return header.ok() && header->to <= offset;
}

// Whether the place depends on where the log ends.
bool CountsFromTheEnd(const StartPosition& start) {
  return !std::holds_alternative<Earliest>(start) && !std::holds_alternative<Offset>(start);
}

}  // namespace

// --- Calls

Result<uint64_t> FetchPath::Admit(const FetchCall& call, uint64_t token, FetchSink& sink) {
  ++counters_.calls;
  if (rows_.size() >= context_.options.fetch_calls_max) {
    return Status(Reason::kOverloaded,
                  std::to_string(rows_.size()) + " fetches wait in this partition, and that is the limit; " + "try again shortly")
        .With("limit", context_.options.fetch_calls_max);
  }
  const uint64_t number = next_number_++;
  served_ |= !follows();
  Row& row = rows_.emplace_hint(rows_.end(), number, Row{.sink = &sink, .token = token, .call = call})->second;
  row.prove_end = call.min_bytes != 0;
  row.began = context_.handle.moment();
  if (context_.machine.has_compaction_state())
    row.since_ms = call.read_since_ms != 0 ? call.read_since_ms : context_.machine.compaction().time_ms();
  row.call.store_deadline = std::min(call.store_deadline, std::max(call.deadline, context_.now + kDownloadTicks));
  row.call.max_bytes = std::clamp<size_t>(row.call.max_bytes, 1, limits::kFetchBytesMax);
  row.call.min_bytes = std::clamp<size_t>(row.call.min_bytes, 1, row.call.max_bytes);
  counters_.waiting = rows_.size();
  return number;
}

Result<uint64_t> FetchPath::Fetch(const FetchCall& call, uint64_t token, FetchSink& sink) {
  Result<uint64_t> number = Admit(call, token, sink);
  if (number.ok()) Run(*number);
  return number;
}

Result<uint64_t> FetchPath::Locate(const StartPosition& start, IsolationLevel isolation, uint64_t token, FetchSink& sink) {
  Result<uint64_t> number = Admit({.start = start, .isolation = isolation}, token, sink);
  if (!number.ok()) return number;
  Row& row = rows_.at(*number);
  row.locate = true;
  Confirm(&row, *number);
  return number;
}

void FetchPath::OnRead(uint64_t token, const Status& status, LogIndex /*index*/) {
  const auto found = rows_.find(token);
  if (found == rows_.end()) return;
  if (status.reason() == Reason::kNotLeader) {
    return Fail(token, Status(Reason::kNoLeader, "this replica lost the leadership while confirming it; retry"));
  }
  if (!status.ok()) return Fail(token, status);
  found->second.stage = Stage::kStarting;
  Run(token);
}

void FetchPath::Cancel(uint64_t ticket) {
  const auto row = rows_.find(ticket);
  if (row == rows_.end()) return;
  Unpark(&row->second, ticket);
  rows_.erase(row);
  counters_.waiting = rows_.size();
}

void FetchPath::Forget(FetchSink& sink) {
  for (auto row = rows_.begin(); row != rows_.end();) {
    if (row->second.sink != &sink) {
      ++row;
      continue;
    }
    Unpark(&row->second, row->first);
    row = rows_.erase(row);
  }
  counters_.waiting = rows_.size();
}

// --- A row's way

Status FetchPath::MayServe(const Row& row) { return row.call.follower_ok && follows() ? follower_sync_.Check() : context_.MayServe(); }

void FetchPath::CheckFollower() {
  if (rows_.empty() || !follows()) return;
  const Status status = follower_sync_.Check();
  for (auto row = rows_.begin(); !status.ok() && row != rows_.end();) {
    const auto& [number, waiting] = *row++;
    if (waiting.call.follower_ok) Fail(uint64_t{number}, status);
  }
}

void FetchPath::Run(uint64_t number) {
  Row* row = &rows_.at(number);
  if (Status status = MayServe(*row); !status.ok()) return Fail(number, status);
  if (follows() && !follower_sync_.recently_synced() && !row->confirmed) return Confirm(row, number);
  if (row->stage == Stage::kStarting && CountsFromTheEnd(row->call.start) && !IsCurrent(*row)) return Confirm(row, number);
  if (row->stage == Stage::kStarting && !Start(row, number)) return;
  // Behind the end, as far as this replica knows. A leader that was deposed and has not heard of it must not say so.
  const bool beyond = row->offset > context_.machine.high_watermark();
  if (beyond && !row->confirmed) return Confirm(row, number);
  if (Status status = CheckRange(row->offset); !status.ok()) return Fail(number, status);
  if (row->locate) return Answer(number, Empty(*row));
  if (Status status = CheckMissed(*row); !status.ok()) return Fail(number, status);
  Read(row, number);
}

void FetchPath::Confirm(Row* row, uint64_t number) {
  row->confirmed = true;
  row->stage = Stage::kConfirming;
  Status status = MayServe(*row);
  if (status.ok()) status = context_.handle.ReadIndex(number, *this);
  if (!status.ok()) Fail(number, status);
}

// False: a reader looks for it.
bool FetchPath::Start(Row* row, uint64_t number) {
  const Offset log_start = context_.machine.log_start();
  const Offset end = VisibleEnd(*row);
  const Offset came_to = row->offset;
  if (const auto* time = std::get_if<AtTime>(&row->call.start)) {
    row->offset = end;  // if all records are older; what is committed during the search is then read
    SearchTime(row, number, time->timestamp_ms);
    return false;
  }
  row->offset = log_start;
  if (std::holds_alternative<Latest>(row->call.start)) row->offset = end;
  if (const auto* offset = std::get_if<Offset>(&row->call.start)) row->offset = *offset;
  if (const auto* last = std::get_if<LastRecords>(&row->call.start)) {
    const uint64_t held = end.value() - std::min(end, log_start).value();
    row->offset = end - std::min(last->count, held);
  }
  // Asked to begin once more after it had passed records that are gone.
  if (row->offset != came_to) row->place = {};
  row->begin = row->offset;
  row->call.start = row->offset;
  row->stage = Stage::kReading;
  return true;
}

// Searches the evicted records first, and then the local log.
void FetchPath::SearchTime(Row* row, uint64_t number, int64_t timestamp_ms) {
  const PartitionMachine& machine = context_.machine;
  const tier::References& references = machine.manifest().references();
  const TimeSearch evicted{
      .timestamp_ms = timestamp_ms, .from = std::max(machine.log_start(), row->searched_to), .to = machine.local_start()};
  const auto may_match = [&evicted](const tier::Reference& reference) { return MayMatch(evicted, reference.extent); };
  if (evicted.from >= evicted.to || std::ranges::none_of(references, may_match)) {
    row->searched_to = machine.local_start();
    return Ask(row, number,
               TimeSearch{.timestamp_ms = timestamp_ms,
                          .from = machine.local_start(),
                          .to = row->offset,
                          .compacted = machine.compaction().compacted(),
                          .last = machine.applied() + 1});
  }
  const Result<tier::PartitionObjects> objects = context_.Objects();
  if (!objects.ok()) return Fail(number, objects.status());
  row->stage = Stage::kAway;
  const Status asked =
      context_.around.remote->Search([evicted, objects = *objects, references] { return SearchStoreByTime(evicted, objects, references); },
                                     WhileAlive(alive_, std::bind_front(&FetchPath::OnStoreSearched, this, number, evicted)));
  if (!asked.ok()) Fail(number, asked);
}

void FetchPath::OnStoreSearched(uint64_t number, const TimeSearch& search, const Result<std::optional<OffsetAndTimestamp>>& found) {
  const auto waiting = rows_.find(number);
  if (waiting == rows_.end()) return;
  Row* row = &waiting->second;
  row->stage = Stage::kReading;
  if (found.ok() && found->has_value()) return OnTime(row, number, found);
  // After a trim, the object that failed may not be needed any more.
  if (!found.ok() && context_.machine.log_start() <= search.from) return Fail(number, found.status());
  if (found.ok()) row->searched_to = search.to;
  row->stage = Stage::kStarting;
  Run(number);
}

bool FetchPath::IsCurrent(const Row& row) const {
  return row.confirmed || (!follows() && context_.handle.LedSince(row.began, context_.machine.applied()));
}

Offset FetchPath::VisibleEnd(const Row& row) const {
  return row.call.isolation == IsolationLevel::kReadCommitted ? context_.machine.last_stable_offset() : context_.machine.high_watermark();
}

bool FetchPath::IsHeldBack(const Row& row, Offset offset) const {
  const Offset end = VisibleEnd(row);
  return offset >= end && end < context_.machine.high_watermark();
}

Status FetchPath::CheckRange(Offset offset) const {
  const Offset log_start = context_.machine.log_start();
  const Offset end = context_.machine.high_watermark();
  if (offset >= log_start && offset <= end) return {};
  return OutOfRange(offset, log_start, end);
}

void FetchPath::Read(Row* row, uint64_t number) {
  for (;;) {
    row->read_end = context_.machine.applied() + 1;
    row->read_bytes = context_.machine.applied_bytes();
    if (IsHeldBack(*row, row->offset)) {
      return row->call.deadline <= context_.now ? AnswerEnd(row, number) : Park(row, number, kHeldBack);
    }
    if (row->offset == context_.machine.high_watermark()) {
      row->place = row->read_end;
      if (row->call.deadline <= context_.now) return AnswerEnd(row, number);
      return Park(row, number, row->read_bytes + row->call.min_bytes);
    }
    if (IsEvicted(row->offset)) {
      if (ReadEvicted(row, number)) return;
      continue;
    }
    const bool among_kept = AmongKept(*row);
    if (among_kept) PlaceAmongKept(row);
    if (row->place == LogIndex{} && !FindPlace(row, number)) return;
    const size_t bytes = std::max(row->call.max_bytes, row->skipped_bytes == 0 ? 0 : limits::kAbortedSkipReadBytes);
    const EntriesWanted wanted{.first = row->place, .last = row->read_end, .bytes = bytes};
    const auto entries = ReadMemory(wanted);
    if (!entries) {
      ++counters_.from_disk;
      return Ask(row, number, wanted);
    }
    if (among_kept ? TakeKept(row, number, *entries) : TakeEntries(row, number, *entries)) return;
  }
}

// --- Tiered storage

bool FetchPath::ReadEvicted(Row* row, uint64_t number) {
  row->place = {};
  const Result<tier::PartitionObjects> objects = context_.Objects();
  if (!objects.ok()) return Fail(number, objects.status()), true;
  const bool waits = row->prove_end && context_.now < row->call.store_deadline;
  const auto entries = context_.around.remote->reads().Read(
      {.group = context_.around.group,
       .objects = *objects,
       .manifest = context_.machine.manifest(),
       .offset = row->offset,
       .bytes_max = row->call.max_bytes,
       .hides_aborted = row->call.isolation == IsolationLevel::kReadCommitted},
      waits ? WhileAlive(alive_, std::bind_front(&FetchPath::OnDownloaded, this, number)) : tier::ColdReads::Wake());
  if (!entries && waits) return Park(row, number, kDownloading), true;
  if (!entries && !row->prove_end) return Answer(number, Empty(*row)), true;
  if (!entries) return Fail(number, Status(Reason::kStoreUnavailable, "the object store has not returned the records yet; retry")), true;
  std::optional<DamagedRead>& damaged = context_.damaged_read;
  if (entries->status().reason() == Reason::kObjectDamaged) damaged = {.offset = row->offset, .status = entries->status()};
  if (!entries->ok()) return Fail(number, entries->status()), true;
  if (damaged && row->offset <= damaged->offset && damaged->offset < (*entries)->back().header.end_offset()) damaged.reset();
  // The store has verified every batch header.
  BatchSelection selected = *SelectBatches(**entries, {.from = row->offset, .end = VisibleEnd(*row), .bytes_max = row->call.max_bytes});
  row->offset = selected.next_offset;
  row->skipped_bytes += selected.skipped_bytes;
  if (selected.batches.empty() && row->offset < VisibleEnd(*row) && row->skipped_bytes < limits::kAbortedSkipBytesMax) return false;
  selected.next_index = {};
  AnswerBatches(row, number, std::move(selected));
  return true;
}

void FetchPath::OnDownloaded(uint64_t number) {
  const auto row = rows_.find(number);
  if (row == rows_.end() || row->second.stage != Stage::kParked || row->second.wake_bytes != kDownloading) return;
  Unpark(&row->second, number);
  Run(number);
}

// --- Where keys are kept

bool FetchPath::AmongKept(const Row& row) const { return row.offset < context_.machine.compaction().compaction_point(); }

Status FetchPath::CheckMissed(const Row& row) const {
  if (row.call.read_since_ms == 0) return {};
  if (!context_.machine.compaction().HasMissed(row.call.read_since_ms, row.offset)) return {};
  return Refuse(Refusal::kReadTooLong,
                "it has been read for longer than tombstones are retained (" + std::to_string(context_.config.tombstone_retention_ms) +
                    " ms), and some were removed before they were read; discard your state and read from the beginning")
      .With("read_since_ms", std::to_string(row.call.read_since_ms))
      .With("tombstone_retention_ms", std::to_string(context_.config.tombstone_retention_ms));
}

void FetchPath::PlaceAmongKept(Row* row) {
  const CompactedSegments& compacted = context_.machine.compaction().compacted();
  if (places_of_ != compacted.revision()) {
    places_of_ = compacted.revision();
    places_.clear();
    places_order_.clear();
  }
  if (row->revision == compacted.revision() && row->place != LogIndex{}) return;
  row->revision = compacted.revision();
  const auto known = places_.find(row->offset);
  row->place = known != places_.end() ? known->second : compacted.PositionOf(row->offset);
}

bool FetchPath::TakeKept(Row* row, uint64_t number, const std::vector<storage::Entry>& entries) {
  const CompactedSegments& segments = context_.machine.compaction().compacted();
  const Segment& segment = *segments.Find(row->offset);
  if (entries.empty()) {
    Fail(number, Status(Reason::kDataLoss, "nothing in the log of group " + std::to_string(context_.around.group.value()) +
                                               " covers the compacted offset " + std::to_string(row->offset.value())));
    return true;
  }
  FetchResult result = Empty(*row);
  size_t bytes = 0;
  for (const storage::Entry& entry : entries) {
    row->place = entry.index() + 1;
    if (!IsCompactedEntry(entry.header) || EndsBy(entry, row->offset)) continue;
    const Result<CompactedBatch> compacted = DecodeCompacted(entry.payload);
    if (!compacted.ok()) {
      Fail(number, BrokenKept(entry, compacted.status()));
      return true;
    }
    if (compacted->header.pass != segment.begin) continue;
    for (const CompactedRun& run : compacted->runs) {
      if (run.end_offset() <= row->offset || run.end_offset() <= context_.machine.log_start()) continue;
      const size_t takes = kCompactedRunBytes + run.records.size();
      if (!result.batches.empty() && bytes + takes > row->call.max_bytes) {
        row->place = entry.index();
        break;
      }
      bytes += takes;
      row->offset = run.end_offset();
      result.batches.push_back(BatchOf(run));
    }
    if (row->place == entry.index()) break;
    row->offset = compacted->header.to;
    if (row->offset == segment.end) {
      row->place = segments.PositionOf(row->offset);
      break;
    }
  }
  if (result.batches.empty()) {
    for (const storage::Entry& entry : entries) row->skipped_bytes += entry.bytes();
    return false;
  }
  result.next_offset = row->offset;
  result.caught_up = result.next_offset == result.high_watermark && IsCurrent(*row);
  RememberPlace(row->offset, row->place);
  counters_.batches += result.batches.size();
  counters_.bytes += bytes;
  Answer(number, std::move(result));
  return true;
}

// A leader that was deposed and has not heard of it would show the past: a process that was frozen, say.
void FetchPath::AnswerEnd(Row* row, uint64_t number) {
  FetchResult result = Empty(*row);
  const bool current = IsCurrent(*row);
  if (!current && row->prove_end) return Confirm(row, number);
  result.caught_up = current && result.next_offset == result.high_watermark;
  Answer(number, std::move(result));
}

// False: a reader looks for it.
bool FetchPath::FindPlace(Row* row, uint64_t number) {
  if (const auto known = places_.find(row->offset); known != places_.end()) {
    row->place = known->second;
    return true;
  }
  ++counters_.places_looked_up;
  Ask(row, number, row->offset);
  return false;
}

std::optional<std::vector<storage::Entry>> FetchPath::ReadMemory(const EntriesWanted& wanted) {
  if (auto tail = context_.handle.TailEntries(wanted.first, wanted.last, wanted.bytes)) {
    ++counters_.from_memory;
    return tail;
  }
  auto cached = context_.around.log.ReadCached(context_.around.group, wanted.first, wanted.last, {.bytes = wanted.bytes});
  if (cached) ++counters_.from_store;
  return cached;
}

bool FetchPath::TakeEntries(Row* row, uint64_t number, const std::vector<storage::Entry>& entries) {
  const Offset end = VisibleEnd(*row);
  const TransactionIndex* hiding = row->call.isolation == IsolationLevel::kReadCommitted ? &context_.machine.transactions() : nullptr;
  Result<BatchSelection> selected =
      SelectBatches(entries, {.from = row->offset, .end = end, .bytes_max = row->call.max_bytes, .transactions = hiding});
  if (!selected.ok()) {
    Fail(number, selected.status());
    return true;
  }
  if (!selected->batches.empty()) {
    AnswerOrWait(row, number, *std::move(selected));
    return true;
  }
  row->offset = selected->next_offset;
  row->place = selected->next_index;
  row->skipped_bytes += selected->skipped_bytes;
  if (row->offset < end && row->skipped_bytes < limits::kAbortedSkipBytesMax) return false;
  // The reader does not wait for records here, because it may be waiting to reach this offset.
  AnswerBatches(row, number, *std::move(selected));
  return true;
}

void FetchPath::AnswerOrWait(Row* row, uint64_t number, BatchSelection selected) {
  const bool may_wait = selected.bytes < row->call.min_bytes && row->call.deadline > context_.now;
  if (may_wait && IsHeldBack(*row, selected.next_offset)) return Park(row, number, kHeldBack);
  if (may_wait && selected.next_index == row->read_end) {
    const uint64_t enough = row->read_bytes + row->call.min_bytes - selected.bytes;
    return enough <= context_.machine.applied_bytes() ? Run(number) : Park(row, number, enough);
  }
  AnswerBatches(row, number, std::move(selected));
}

void FetchPath::AnswerBatches(Row* row, uint64_t number, BatchSelection selected) {
  FetchResult result = Empty(*row);
  result.batches = std::move(selected.batches);
  result.next_offset = selected.next_offset;
  result.caught_up = result.next_offset == result.high_watermark && IsCurrent(*row);
  if (selected.next_index != LogIndex{}) RememberPlace(result.next_offset, selected.next_index);
  counters_.batches += result.batches.size();
  counters_.bytes += selected.bytes;
  Answer(number, std::move(result));
}

// --- Waiting

void FetchPath::Park(Row* row, uint64_t number, uint64_t wake_bytes) {
  row->stage = Stage::kParked;
  row->wake_bytes = wake_bytes;
  by_bytes_.emplace(wake_bytes, number);
  row->wake_at = wake_bytes == kDownloading ? row->call.store_deadline : row->call.deadline;
  by_deadline_.emplace(row->wake_at, number);
}

void FetchPath::Unpark(Row* row, uint64_t number) {
  if (row->stage != Stage::kParked) return;
  row->stage = Stage::kReading;
  const auto erase = [number](auto* map, auto key) {
    auto [at, end] = map->equal_range(key);
    while (at != end && at->second != number) ++at;
    CHECK(at != end);
    map->erase(at);
  };
  erase(&by_bytes_, row->wake_bytes);
  erase(&by_deadline_, row->wake_at);
}

void FetchPath::Advance() {
  // Only a lost leadership, a trim and a gap concern rows that wait for more than there is.
  const bool trimmed = std::exchange(log_start_seen_, context_.machine.log_start()) != context_.machine.log_start();
  const bool skipped = std::exchange(gaps_seen_, context_.machine.applied_gaps()) != context_.machine.applied_gaps();
  const bool serves = context_.MayServe().ok();
  const bool everybody = std::exchange(served_, serves) != serves || trimmed || skipped || context_.config.shelved;
  const Offset stable = context_.machine.last_stable_offset();
  const bool released = std::exchange(last_stable_offset_seen_, stable) != stable;
  std::vector<uint64_t> due;
  for (const auto& [bytes, number] : by_bytes_) {
    if (bytes > context_.machine.applied_bytes() && !everybody) break;
    due.push_back(number);
  }
  if (released && !everybody) {
    for (auto held = by_bytes_.lower_bound(kHeldBack); held != by_bytes_.end(); ++held) due.push_back(held->second);
  }
  for (const uint64_t number : due) {
    const auto row = rows_.find(number);
    if (row == rows_.end() || row->second.stage != Stage::kParked) continue;
    Unpark(&row->second, number);
    Run(number);
  }
}

void FetchPath::OnTick() {
  CheckFollower();
  while (!by_deadline_.empty() && by_deadline_.begin()->first <= context_.now) {
    const uint64_t number = by_deadline_.begin()->second;
    Unpark(&rows_.at(number), number);
    Run(number);
  }
}

raft::Tick FetchPath::NextTick() const {
  if (rows_.size() != by_deadline_.size() || by_bytes_.contains(kDownloading)) return context_.now + 1;
  if (by_deadline_.empty()) return raft::kNever;
  return std::min(by_deadline_.begin()->first, follows() ? follower_sync_.NextTick() : raft::kNever);
}

void FetchPath::Close(const Status& outcome) {
  *alive_ = false;
  alive_ = std::make_shared<bool>(true);
  while (!rows_.empty()) Fail(rows_.begin()->first, outcome);
}

// --- Readers

struct FetchPath::ReaderAnswer {
  FetchPath* path;
  std::weak_ptr<bool> alive;
  uint64_t number;
  Found found;

  void operator()() const {
    if (!alive.expired()) path->OnFound(number, found);
  }
};

struct FetchPath::ReaderJob {
  FetchPath* path;  // not touched here
  std::weak_ptr<bool> alive;
  uint64_t number;
  Wanted wanted;
  GroupId group;
  const storage::LogReader* log;
  raft::Executor* executor;

  void operator()() const {
    executor->Post(ReaderAnswer{.path = path, .alive = alive, .number = number, .found = LookUp(*log, group, wanted)});
  }
};

void FetchPath::Ask(Row* row, uint64_t number, const Wanted& wanted) {
  row->stage = Stage::kAway;
  const Surroundings& around = context_.around;
  around.readers.PostUnordered(ReaderJob{.path = this,
                                         .alive = alive_,
                                         .number = number,
                                         .wanted = wanted,
                                         .group = around.group,
                                         .log = &around.log,
                                         .executor = &around.executor});
}

FetchPath::Found FetchPath::LookUp(const storage::LogReader& log, GroupId group, const Wanted& wanted) {
  if (const auto* search = std::get_if<TimeSearch>(&wanted)) return SearchByTime(*search, log, group);
  if (const auto* offset = std::get_if<Offset>(&wanted)) return log.FindOffset(group, *offset);
  const auto& entries = std::get<EntriesWanted>(wanted);
  return log.Read(group, entries.first, entries.last, {.bytes = entries.bytes});
}

void FetchPath::OnFound(uint64_t number, const Found& found) {
  const auto row = rows_.find(number);
  if (row == rows_.end()) return;
  row->second.stage = Stage::kReading;
  const auto* time = std::get_if<Result<std::optional<OffsetAndTimestamp>>>(&found);
  // An eviction has overtaken the reader. The entries may be gone, and so are the aborted ranges that they need.
  if (IsEvicted(time != nullptr ? row->second.searched_to : row->second.offset)) {
    if (time != nullptr) row->second.stage = Stage::kStarting;
    return Run(number);
  }
  if (time != nullptr) return OnTime(&row->second, number, *time);
  if (const auto* header = std::get_if<Result<storage::EntryHeader>>(&found)) return OnPlace(&row->second, number, *header);
  OnEntries(&row->second, number, std::get<Result<std::vector<storage::Entry>>>(found));
}

void FetchPath::OnTime(Row* row, uint64_t number, const Result<std::optional<OffsetAndTimestamp>>& found) {
  const bool was_cut = found.status().reason() == Reason::kTrimmed || found.status().reason() == Reason::kOffsetOutOfRange;
  if (!found.ok() && !was_cut) return Fail(number, found.status());
  const std::optional<OffsetAndTimestamp> match = found.ok() ? *found : std::nullopt;
  // A trim or a compaction overtook the search, so it starts again.
  if (was_cut || (match && match->offset < context_.machine.log_start())) {
    row->stage = Stage::kStarting;
    return Run(number);
  }
  if (match) {
    row->offset = match->offset;
    if (context_.config.returns_found_timestamps) row->found_timestamp_ms = match->timestamp_ms;
  } else {
    row->offset = std::max(row->offset, context_.machine.log_start());
  }
  row->begin = row->offset;
  row->call.start = row->offset;
  Run(number);
}

void FetchPath::OnPlace(Row* row, uint64_t number, const Result<storage::EntryHeader>& header) {
  if (AmongKept(*row)) return Run(number);  // since a moment ago
  // What was cut off meanwhile is refused by Run, with both ends as clients know them.
  if (!header.ok() && CheckRange(row->offset).ok()) return Fail(number, header.status());
  if (header.ok()) row->place = header->index;
  Run(number);
}

void FetchPath::OnEntries(Row* row, uint64_t number, const Result<std::vector<storage::Entry>>& entries) {
  Status status = MayServe(*row);
  if (status.ok()) status = CheckRange(row->offset);
  if (!status.ok()) return Fail(number, status);
  // A segment came to its end meanwhile, and what was read counts no longer.
  const bool among_kept = AmongKept(*row);
  if (among_kept && row->revision != context_.machine.compaction().compacted().revision()) {
    row->place = {};
    return Run(number);
  }
  if (!entries.ok() && entries.status().reason() == Reason::kTrimmed) {
    // The place was of an entry without records that was cut off; the record itself is still there.
    places_.erase(row->offset);
    row->place = {};
    return Run(number);
  }
  if (!entries.ok()) return Fail(number, entries.status());
  const bool taken = among_kept ? TakeKept(row, number, *entries) : TakeEntries(row, number, *entries);
  if (!taken) Run(number);
}

// --- Answers

FetchResult FetchPath::Empty(const Row& row) const {
  return {.status = {},
          .start_offset = row.begin,
          .next_offset = row.offset,
          .log_start_offset = context_.machine.log_start(),
          .high_watermark = context_.machine.high_watermark(),
          .leader_epoch = context_.machine.leadership().term,
          .caught_up = false,
          .batches = {},
          .read_since_ms = row.since_ms,
          .compaction_revision = context_.machine.compaction().compacted().revision(),
          .compaction_point = context_.machine.compaction().compaction_point(),
          .start_timestamp_ms = row.found_timestamp_ms,
          .oldest_open = context_.machine.transactions().OldestOpen()};
}

void FetchPath::Fail(uint64_t number, const Status& status) {
  FetchResult result = Empty(rows_.at(number));
  result.status = GroupHandle::IsFault(status) ? context_.handle.Stopped(status) : status;
  if (objects::FailureOf(status)) result.status = objects::Prefixed(status, "the object store is unavailable");
  // What is damaged here others have: they serve it, and this replica takes no part any more. The only replica goes on with what is sound.
  if (status.reason() == Reason::kDataLoss && !context_.handle.alone()) context_.handle.Fail(status);
  Answer(number, std::move(result));
}

void FetchPath::Answer(uint64_t number, FetchResult result) {
  const auto found = rows_.find(number);
  Unpark(&found->second, number);
  const Row row = std::move(found->second);
  rows_.erase(found);
  counters_.waiting = rows_.size();
  row.sink->OnFetched(row.token, std::move(result));
}

void FetchPath::RememberPlace(Offset offset, LogIndex place) {
  const auto [known, made] = places_.insert_or_assign(offset, place);
  if (!made) return;
  places_order_.push_back(known->first);
  if (places_order_.size() <= limits::kReaderPlacesMax) return;
  places_.erase(places_order_.front());
  places_order_.pop_front();
}

}  // namespace flotilla::partition
