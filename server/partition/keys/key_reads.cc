#include "server/partition/keys/key_reads.h"

#include <algorithm>
#include <utility>

#include "server/partition/compaction/compacted_positions.h"
#include "server/partition/compaction/compacted_records.h"
#include "server/partition/context.h"
#include "server/partition/keys/scan_prefetch.h"
#include "server/partition/record_finder.h"

namespace flotilla::partition {
namespace {

// Each attempt failed because the log was trimmed past a segment during the read.
constexpr uint32_t kTimesMax = 10;
// Rows that one scan reads, including those of deleted keys.
constexpr size_t kRowsMax = size_t{16} * 1024;
constexpr size_t kPageBytes = 64 * limits::kKiB;
constexpr size_t kSpareRows = 8;
// How long a call waits while the partition is being indexed. This is enough for a small partition.
constexpr raft::Tick kIndexWaitTicks = 40;  // 2 s

// Reads the records that rows point to. TRIMMED: compaction has moved one.
class RecordsByPosition {
 public:
  RecordsByPosition(const storage::LogReader& log, GroupId group, const CompactedSegments& compacted)
      : log_(log), group_(group), compacted_(compacted) {}

  // `prefetch` may be null. It is filled from each entry that is read.
  Result<KeyedRecord> Read(const KeyPosition& position, ScanPrefetch* prefetch) {
    std::optional<RecordFinder::Found> found = entry_.Find(position.offset);
    if (!found) {
      FLOTILLA_RETURN_IF_ERROR(Open(position));
      if (prefetch != nullptr) prefetch->Fill(entry_);
      found = entry_.Find(position.offset);
    }
    if (!found) {
      return Status(Reason::kDataLoss, "the log of group " + std::to_string(group_.value()) + " does not hold the record at offset " +
                                           std::to_string(position.offset.value()) + ", as its key says");
    }
    return KeyedRecord{.offset = position.offset, .append_timestamp_ms = found->append_timestamp_ms, .record = Bytes::Copy(found->record)};
  }

 private:
  Result<storage::Entry> EntryOf(const KeyPosition& position) const {
    if (position.index <= compacted_.front()) return ReadCompacted(log_, group_, compacted_, position.offset);
    const Result<std::vector<storage::Entry>> read = log_.Read(group_, position.index, position.index + 1, {.bytes = 1, .entries = 1});
    if (!read.ok()) return read.status();
    return read->front();
  }

  Status Open(const KeyPosition& position) {
    FLOTILLA_ASSIGN_OR_RETURN(const storage::Entry entry, EntryOf(position));
    FLOTILLA_ASSIGN_OR_RETURN(CompactedBatch batch, OpenEntry(entry));
    entry_ = RecordFinder(std::move(batch.runs));
    return {};
  }

  const storage::LogReader& log_;
  const GroupId group_;
  const CompactedSegments& compacted_;
  RecordFinder entry_;  // caches the last entry read, because adjacent records are often requested together
};

// The positions of a call's keys, according to the in-memory index.
struct Memory {
  KeyBounds bounds;
  CompactedSegments compacted;
  bool rows_void = false;
  std::vector<std::optional<KeyPosition>> positions;        // of a lookup: one per key
  std::vector<std::pair<std::string, KeyPosition>> recent;  // of a scan
  bool more_recent = false;                                 // memory has more keys than `recent`
};

class KeyResolver {
 public:
  KeyResolver(const storage::LogReader& log, GroupId group, const Memory& memory)
      : log_(log), group_(group), memory_(memory), records_(log, group, memory.compacted) {}

  Result<KeyAnswer> operator()(const KeyLookup& call) {
    KeyAnswer answer;
    for (size_t i = 0; i < call.keys.size() && bytes_ < call.bytes_max; ++i) {
      std::optional<KeyPosition> position = memory_.positions[i];
      if (!position && !memory_.rows_void) {
        FLOTILLA_ASSIGN_OR_RETURN(std::optional<KeyPosition> stored, StoredPosition(log_, group_, call.keys[i]));
        position = stored;
      }
      answer.records.emplace_back();
      if (position) FLOTILLA_RETURN_IF_ERROR(Take(*position, &answer.records.back()));
    }
    return answer;
  }

  Result<KeyAnswer> operator()(const KeyScan& call) {
    std::vector<std::pair<std::string, KeyPosition>> found;
    std::optional<std::string> upto;
    FLOTILLA_RETURN_IF_ERROR(FindKeys(call, &found, &upto));
    if (call.prefetch != nullptr) LookAhead(call);
    return ReadAll(call, found, std::move(upto));
  }

 private:
  // Rows of keys in order, a page at a time.
  class Rows {
   public:
    // Reads little more than `expected` rows, unless more are used.
    Rows(const KeyResolver& resolver, std::string_view prefix, const std::optional<std::string>& after, size_t expected)
        : resolver_(resolver), prefix_(KeyRowName(prefix)), expected_(expected), ended_(resolver.memory_.rows_void) {
      if (after) after_ = KeyRowName(*after);
    }
    Status Fill() {
      while (at_ == page_.size() && !ended_) {
        Result<std::vector<storage::LogReader::StateRow>> page = resolver_.log_.ScanState(resolver_.group_, prefix_, after_, PageBytes());
        if (!page.ok()) return page.status();
        page_ = *std::move(page);
        at_ = 0;
        read_ += page_.size();
        ended_ = page_.empty();
        if (!ended_) after_ = page_.back().key;
      }
      return {};
    }
    bool empty() const { return at_ == page_.size(); }
    std::string_view key() const { return std::string_view(page_[at_].key).substr(kKeyRows.size()); }
    Result<KeyPosition> position() const { return DecodeKeyPosition(page_[at_].value.view()); }
    void Next() { ++at_; }

   private:
    // Assumes that the next keys are as long as the last one.
    size_t PageBytes() const {
      const size_t rows = std::max(expected_ - std::min(expected_, read_), read_ / 4) + kSpareRows;
      return std::min(kPageBytes, rows * (std::max(prefix_.size(), after_.size()) + kKeyPositionBytes));
    }

    const KeyResolver& resolver_;
    const std::string prefix_;
    const size_t expected_;
    size_t read_ = 0;
    std::string after_;
    std::vector<storage::LogReader::StateRow> page_;
    size_t at_ = 0;
    bool ended_;
  };

  bool HasRecord(const KeyPosition& position) const { return memory_.bounds.HasValue(position); }

  // Merges rows and memory; for a key in both, memory has the newer position. `upto` stays absent when no keys remain.
  Status FindKeys(const KeyScan& call, std::vector<std::pair<std::string, KeyPosition>>* found, std::optional<std::string>* upto) const {
    std::string last;
    auto recent = memory_.recent.begin();
    Rows rows(*this, call.prefix, call.after, call.count);
    for (size_t scanned = 0;; ++scanned) {
      FLOTILLA_RETURN_IF_ERROR(rows.Fill());
      const bool has_recent = recent != memory_.recent.end();
      if (!has_recent && memory_.more_recent) break;
      if (!has_recent && rows.empty()) return {};
      if (found->size() == call.count || scanned == kRowsMax) break;
      const bool from_memory = has_recent && (rows.empty() || recent->first <= rows.key());
      last = from_memory ? recent->first : std::string(rows.key());
      FLOTILLA_ASSIGN_OR_RETURN(const KeyPosition position, from_memory ? Result<KeyPosition>(recent->second) : rows.position());
      if (!rows.empty() && rows.key() == last) rows.Next();
      if (from_memory) ++recent;
      if (HasRecord(position)) found->emplace_back(last, position);
    }
    *upto = std::move(last);
    return {};
  }

  // Tells the prefetch buffer which records the next pages need.
  void LookAhead(const KeyScan& call) const {
    call.prefetch->BeginPage(call);
    while (const std::optional<ScanPrefetch::Range> range = call.prefetch->NextRange()) {
      call.prefetch->AddChunk(*range, KeysIn(call.prefix, *range));
    }
  }

  // Skips the few keys that are only in memory. An error ends the lookahead; the page that reaches the row reports it.
  ScanPrefetch::Keys KeysIn(std::string_view prefix, const ScanPrefetch::Range& range) const {
    ScanPrefetch::Keys keys;
    keys.offsets.reserve(range.rows);
    Rows rows(*this, prefix, range.after, range.rows);
    for (size_t count = 1, key_bytes = 0; rows.Fill().ok() && !rows.empty(); ++count, rows.Next()) {
      const Result<KeyPosition> position = rows.position();
      if (!position.ok()) break;
      if (HasRecord(*position)) keys.offsets.push_back(position->offset);
      key_bytes += rows.key().size();
      if (count == range.rows || key_bytes > range.key_bytes) {
        keys.last = std::string(rows.key());
        break;
      }
    }
    return keys;
  }

  // Returns the first keys, as many as fit. Records that are not prefetched are read in offset order, so that each entry is read once.
  Result<KeyAnswer> ReadAll(const KeyScan& call, const std::vector<std::pair<std::string, KeyPosition>>& found,
                            std::optional<std::string> upto) {
    KeyAnswer answer{.status = {}, .records = {}, .upto = std::move(upto), .prefetch = call.prefetch};
    std::vector<std::optional<KeyedRecord>>& records = answer.records;
    records.resize(found.size());
    std::vector<std::pair<Offset, size_t>> missing;
    for (size_t number = 0; number < records.size(); ++number) {
      const auto& [key, position] = found[number];
      if (call.prefetch != nullptr) records[number] = call.prefetch->Find(key, position.offset);
      if (records[number]) {
        CountAndTruncate(records[number]->record.size(), call.bytes_max, &records);
      } else {
        missing.emplace_back(position.offset, number);
      }
    }
    std::sort(missing.begin(), missing.end());
    for (const auto& [offset, number] : missing) {
      if (number >= records.size()) continue;
      FLOTILLA_ASSIGN_OR_RETURN(KeyedRecord record, records_.Read(found[number].second, call.prefetch.get()));
      records[number] = std::move(record);
      CountAndTruncate(records[number]->record.size(), call.bytes_max, &records);
    }
    if (records.size() < found.size()) answer.upto = found[records.size() - 1].first;
    if (call.prefetch != nullptr) call.prefetch->EndPage(records.size(), bytes_);
    return answer;
  }

  // Counts a record that was added, and drops the last keys while the page is too large. The first key always stays.
  void CountAndTruncate(size_t added_bytes, size_t bytes_max, std::vector<std::optional<KeyedRecord>>* records) {
    for (bytes_ += added_bytes; bytes_ > bytes_max && records->size() > 1; records->pop_back()) {
      if (records->back()) bytes_ -= records->back()->record.size();
    }
  }

  Status Take(const KeyPosition& position, std::optional<KeyedRecord>* out) {
    if (!HasRecord(position)) return {};
    FLOTILLA_ASSIGN_OR_RETURN(KeyedRecord record, records_.Read(position, nullptr));
    bytes_ += record.record.size();
    *out = std::move(record);
    return {};
  }

  const storage::LogReader& log_;
  const GroupId group_;
  const Memory& memory_;
  RecordsByPosition records_;
  size_t bytes_ = 0;
};

}  // namespace

Result<std::optional<KeyPosition>> StoredPosition(const storage::LogReader& log, GroupId group, std::string_view key) {
  FLOTILLA_ASSIGN_OR_RETURN(const std::optional<Bytes> row, log.GetState(group, KeyRowName(key)));
  if (!row.has_value()) return std::optional<KeyPosition>();
  const Result<KeyPosition> position = DecodeKeyPosition(row->view());
  if (!position.ok()) return Status(Reason::kDataLoss, std::string(position.status().message()));
  return std::optional(*position);
}

// --- Calls

struct KeyReads::Done {
  KeyReads* reads;
  std::weak_ptr<bool> alive;
  uint64_t number;
  std::shared_ptr<KeyAnswer> answer;

  void operator()() const {
    if (!alive.expired()) reads->OnDone(number, std::move(*answer));
  }
};

struct KeyReads::Job {
  KeyReads* reads;  // not dereferenced on the reader thread
  std::weak_ptr<bool> alive;
  uint64_t number;
  Call call;
  Memory memory;
  GroupId group;
  const storage::LogReader* log;
  raft::Executor* executor;

  void operator()() const {
    Result<KeyAnswer> answer = std::visit(KeyResolver(*log, group, memory), call);
    if (!answer.ok()) answer = KeyAnswer{.status = answer.status(), .records = {}, .upto = {}};
    executor->Post(Done{.reads = reads, .alive = alive, .number = number, .answer = std::make_shared<KeyAnswer>(*std::move(answer))});
  }
};

void KeyReads::Admit(Call call, uint64_t token, KeySink& sink) {
  const uint64_t number = next_number_++;
  const Term term = context_.machine.leadership().term;
  rows_.emplace_hint(rows_.end(), number,
                     Row{.sink = &sink, .token = token, .call = std::move(call), .term = term, .came_at = context_.now});
  Status status = context_.MayServe();
  if (status.ok() && rows_.size() > context_.options.fetch_calls_max) {
    status = Status(Reason::kOverloaded, std::to_string(rows_.size()) + " reads by key wait in this partition; try again shortly");
  }
  if (status.ok()) status = context_.handle.ReadIndex(number, *this);
  if (!status.ok()) Answer(number, {.status = status, .records = {}, .upto = {}});
}

void KeyReads::OnRead(uint64_t token, const Status& status, LogIndex /*index*/) {
  const auto found = rows_.find(token);
  if (found == rows_.end()) return;
  if (!status.ok()) {
    const bool lost = status.reason() == Reason::kNotLeader;
    return Answer(token,
                  {.status = lost ? Status(Reason::kNoLeader, "this replica lost the leadership while confirming it; retry") : status,
                   .records = {},
                   .upto = {}});
  }
  Row& row = found->second;
  row.stage = Stage::kApplying;
  // Even a stale read needs the last stable offset: an earlier leader may have compacted the records that an older index points to.
  const bool stale_ok = std::visit([](const auto& call) { return call.stale_ok; }, row.call);
  row.needs_indexed = stale_ok ? context_.machine.last_stable_offset() : context_.machine.high_watermark();
  Run(token);
}

Status KeyReads::NotIndexed(Offset offset) const {
  const PartitionMachine& machine = context_.machine;
  const uint64_t lag = offset - machine.indexed_end();
  const std::optional<OpenTransaction> open = machine.transactions().OldestOpen();
  if (!open || open->first_offset >= offset) {
    return Status(Reason::kNotCaughtUp, std::to_string(lag) + " records of this partition are not indexed yet; try again shortly")
        .With("lag", lag);
  }
  return Status(Reason::kNotCaughtUp, "transaction " + std::to_string(open->id.value()) + " is open from offset " +
                                          std::to_string(open->first_offset.value()) +
                                          " of this partition; try again when it has ended, or read with stale_ok")
      .With("lag", lag)
      .With("transaction_id", open->id.value());
}

void KeyReads::Run(uint64_t number) {
  Row& row = rows_.at(number);
  Status status = context_.MayServe();
  if (status.ok() && context_.machine.leadership().term != row.term) {
    status = Status(Reason::kNoLeader, "this replica lost the leadership meanwhile; retry");
  }
  if (status.ok()) status = context_.KnowsKeys();
  const raft::Tick deadline = std::visit([](const auto& call) { return call.deadline; }, row.call);
  // Advance checks a waiting read again.
  if (status.reason() == Reason::kNotCaughtUp && context_.now < std::min(deadline, row.came_at + kIndexWaitTicks)) return;
  if (status.ok() && context_.machine.indexed_end() < row.needs_indexed) {
    if (context_.now < deadline) return;
    status = NotIndexed(row.needs_indexed);
  }
  if (!status.ok()) return Answer(number, {.status = status, .records = {}, .upto = {}});
  KeyIndex& keys = context_.machine.keys();
  Memory memory{.bounds = context_.machine.key_bounds(),
                .compacted = context_.machine.compaction().compacted(),
                .rows_void = keys.is_void(),
                .positions = {},
                .recent = {}};
  if (const auto* lookup = std::get_if<KeyLookup>(&row.call)) {
    if (context_.machine.applied() < lookup->applied) return;  // Advance checks again
    for (const std::string& key : lookup->keys) {
      const KeyPosition* position = keys.Find(key);
      memory.positions.push_back(position == nullptr ? std::nullopt : std::optional(*position));
    }
    if (lookup->checked && lookup->checked->compaction_revision == memory.compacted.revision())
      memory.positions = {lookup->checked->position};
  } else {
    const auto& scan = std::get<KeyScan>(row.call);
    const size_t most = scan.count + 1000;
    memory.recent = keys.From(scan.prefix, scan.after, most);
    memory.more_recent = memory.recent.size() == most;
    if (scan.prefetch != nullptr) scan.prefetch->SetTerm(row.term);
  }
  row.stage = Stage::kReading;
  row.pin = keys.BeginRead();
  row.keys_since = context_.machine.key_mode().since;
  const Surroundings& around = context_.around;
  around.readers.Post(Job{.reads = this,
                          .alive = alive_,
                          .number = number,
                          .call = row.call,
                          .memory = std::move(memory),
                          .group = around.group,
                          .log = &around.log,
                          .executor = &around.executor});
}

void KeyReads::OnDone(uint64_t number, KeyAnswer answer) {
  const auto found = rows_.find(number);
  if (found == rows_.end()) return;
  Row& row = found->second;
  context_.machine.keys().EndRead(*std::exchange(row.pin, std::nullopt));
  // A segment ended and the log was trimmed during the read: the records are in that segment now.
  const bool moved = answer.status.reason() == Reason::kTrimmed && ++row.times < kTimesMax;
  // Or the rows were deleted during the read: compaction was disabled, or this replica was deposed and installed a snapshot.
  const bool voided = row.keys_since != context_.machine.key_mode().since || row.term != context_.machine.leadership().term;
  if (moved || voided) {
    row.stage = Stage::kApplying;
    return Run(number);
  }
  if (answer.status.reason() == Reason::kDataLoss && !context_.handle.alone()) context_.handle.Fail(answer.status);
  Answer(number, std::move(answer));
}

void KeyReads::Answer(uint64_t number, KeyAnswer answer) {
  const auto found = rows_.find(number);
  const Row row = std::move(found->second);
  rows_.erase(found);
  if (row.pin) context_.machine.keys().EndRead(*row.pin);
  if (GroupHandle::IsFault(answer.status)) answer.status = context_.handle.Stopped(answer.status);
  row.sink->OnKeys(row.token, std::move(answer));
}

void KeyReads::Advance() {
  std::vector<uint64_t> waiting;
  for (const auto& [number, row] : rows_) {
    if (row.stage == Stage::kApplying) waiting.push_back(number);
  }
  for (const uint64_t number : waiting) {
    if (rows_.contains(number)) Run(number);
  }
}

void KeyReads::Forget(KeySink& sink) {
  for (auto row = rows_.begin(); row != rows_.end();) {
    if (row->second.sink != &sink) {
      ++row;
      continue;
    }
    if (row->second.pin) context_.machine.keys().EndRead(*row->second.pin);
    row = rows_.erase(row);
  }
}

void KeyReads::Close(const Status& outcome) {
  alive_ = std::make_shared<bool>(true);
  while (!rows_.empty()) Answer(rows_.begin()->first, {.status = outcome, .records = {}, .upto = {}});
}

}  // namespace flotilla::partition
