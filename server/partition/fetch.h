// The way of records out of the log: whole batches as they are stored, below the high watermark only, and
// only while this replica surely leads, or is an in-sync follower and the call allows that.
//
// A call is a row that goes through: where does it start -> which entry is that -> is there enough -> read,
// or wait. Entries come from the group's memory, else from the store's, else from a reader. A row that waits
// costs a few hundred bytes and nothing per tick.
//
// Sinks are called on the group's executor, sometimes before the call returns; they post and do not call
// back.
#pragma once

#include <cstdint>
#include <deque>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <unordered_map>
#include <variant>
#include <vector>

#include "raft/node/raft_host.h"
#include "server/partition/batch.h"
#include "server/partition/context.h"
#include "server/partition/fetched_batch.h"
#include "server/partition/follower_sync.h"
#include "server/partition/time_search.h"
#include "server/partition/transactions/transaction_index.h"

namespace flotilla::partition {

// Where to begin.
struct Earliest {};
struct Latest {};
// The first record at or after this time; the high watermark when all are older.
struct AtTime {
  int64_t timestamp_ms = 0;
};
struct LastRecords {
  uint64_t count = 0;
};
using StartPosition = std::variant<Earliest, Latest, Offset, AtTime, LastRecords>;

struct FetchCall {
  StartPosition start = Earliest{};
  // Answer when there are so many bytes of batches, or at the deadline; more than max_bytes counts as that. 0: as 1, and nobody makes
  // sure that the end is the end when there is nothing (FetchResult::caught_up).
  size_t min_bytes = 1;
  size_t max_bytes = flotilla::limits::kMiB;
  // Not later than now: at once.
  raft::Tick deadline = 0;
  // FetchResult::read_since_ms of the answer before: READ_TOO_LONG for who may have missed deletions. 0: not told.
  int64_t read_since_ms = 0;
  // Read committed stops at the last stable offset and skips aborted batches. Latest, AtTime and LastRecords then end there too.
  IsolationLevel isolation = IsolationLevel::kReadCommitted;
  // A download of evicted records is awaited beyond `deadline`, for some seconds and not beyond this. With `min_bytes` 0 it is only
  // started.
  raft::Tick store_deadline = raft::kNever;
  // An in-sync follower may serve it. Its offsets may be two seconds old, but `caught_up` means the same. Only for a start at an offset.
  bool follower_ok = false;
};

struct FetchResult {
  // OFFSET_OUT_OF_RANGE (log_start_offset, high_watermark, offset), NOT_LEADER, NO_LEADER, CANCELLED, STORE_UNAVAILABLE,
  // OBJECT_DAMAGED; of the only replica also DATA_LOSS, STORAGE_FAILED, REPLICA_FAULTED; of a follower also NOT_CAUGHT_UP.
  Status status;
  // Where the answer begins, now that the start is looked up; the first batch may begin earlier.
  Offset start_offset;
  // Where to go on. It passes aborted batches, so it may advance in a result without batches.
  Offset next_offset;
  Offset log_start_offset;
  Offset high_watermark;
  Term leader_epoch;
  // There is nothing at or after next_offset, and the high watermark is not older than the call: this replica led still when it came. An
  // answer with records does not wait for that.
  bool caught_up = false;
  std::vector<FetchedBatch> batches;
  // Of a partition that keeps keys: since when who goes on there reads. 0: it does not, or it is empty.
  int64_t read_since_ms = 0;
  // Changes whenever compaction removes records, and is the same on all replicas. 0: it never has, or the leader is too old to say.
  LogIndex compaction_revision = {};
  // Compaction has removed no record from here on. 0 also if the leader is too old to say.
  Offset compaction_point = {};
  // Of a start by time: the timestamp of the record at `start_offset`. Nothing: all records are older.
  std::optional<int64_t> start_timestamp_ms = {};
  // At either isolation level. Nothing: no transaction is open.
  std::optional<OpenTransaction> oldest_open = {};

  Offset last_stable_offset() const { return oldest_open ? oldest_open->first_offset : high_watermark; }
};

class FetchSink {
 public:
  virtual ~FetchSink() = default;
  virtual void OnFetched(uint64_t token, FetchResult result) = 0;
};

struct FetchCounters {
  uint64_t calls = 0;
  uint64_t batches = 0;
  uint64_t bytes = 0;
  uint64_t from_memory = 0;       // reads answered by the group's tail
  uint64_t from_store = 0;        // ... by the store's memory
  uint64_t from_disk = 0;         // ... by a reader
  uint64_t places_looked_up = 0;  // offsets whose entry had to be searched
  uint64_t waiting = 0;           // now
};

class FetchPath final : public raft::ReadSink {
 public:
  explicit FetchPath(Context& context) : context_(context), follower_sync_(context), alive_(std::make_shared<bool>(true)) {}

  // A ticket for Cancel. OVERLOADED: too many calls wait; the sink hears nothing of this one.
  Result<uint64_t> Fetch(const FetchCall& call, uint64_t token, FetchSink& sink);
  // Where `start` is, and both ends, no older than the call: the leader makes sure that it still leads. No
  // batches.
  Result<uint64_t> Locate(const StartPosition& start, IsolationLevel isolation, uint64_t token, FetchSink& sink);
  // The call is not answered any more. Nothing happens when it was answered before.
  void Cancel(uint64_t ticket);
  // The sink is gone: all its calls are cancelled.
  void Forget(FetchSink& sink);

  // The machine applied something, or leads no longer.
  void Advance();
  void OnTick();
  // When OnTick is needed next: at the first deadline if all calls are parked.
  raft::Tick NextTick() const;
  void Close(const Status& outcome);
  const FetchCounters& counters() const { return counters_; }

  void OnRead(uint64_t token, const Status& status, LogIndex index) override;

 private:
  enum class Stage : uint8_t {
    kConfirming,  // Locate, and what is beyond the end: waits for a read index
    kStarting,    // `start` is not an offset yet
    kReading,     // moves on whenever it is asked to
    kAway,        // a reader is at work for it
    kParked,      // waits for records, a download or the deadline
  };
  struct Row {
    FetchSink* sink;
    uint64_t token;
    FetchCall call;
    Stage stage = Stage::kStarting;
    bool locate = false;
    bool confirmed = false;  // by a read index, since the call began
    bool prove_end = true;   // an answer without records waits until it is sure that there are none
    GroupHandle::Moment began = {};
    Offset begin = {};       // from kReading on: where the answer begins
    Offset offset = {};      // and how far it has come: beyond records that are gone
    LogIndex place = {};     // of the entry that holds it; 0: not known
    LogIndex read_end = {};  // of the last read, exclusive: what was applied then, and how many bytes that was
    uint64_t read_bytes = 0;
    uint64_t wake_bytes = 0;   // kParked: when the machine has applied so many, kDownloading, or kHeldBack
    raft::Tick wake_at = 0;    // kParked
    size_t skipped_bytes = 0;  // of aborted batches, and of the entries before a compacted record
    // Where keys are kept: the revision of the segments under which `place` was looked up, and the log's time when the call came.
    LogIndex revision = {};
    int64_t since_ms = 0;
    std::optional<int64_t> found_timestamp_ms = {};  // of a start by time
    Offset searched_to = {};                         // of a start by time: the evicted records before it are older
  };
  // What a reader is asked for, and what it answers.
  struct EntriesWanted {
    LogIndex first;
    LogIndex last;
    size_t bytes = 0;
  };
  using Wanted = std::variant<TimeSearch, Offset, EntriesWanted>;
  using Found = std::variant<Result<std::optional<OffsetAndTimestamp>>, Result<storage::EntryHeader>, Result<std::vector<storage::Entry>>>;
  struct ReaderAnswer;  // back on the executor
  struct ReaderJob;     // on a reader
  using Rows = std::map<uint64_t, Row>;
  // The wake_bytes of a row that waits for the last stable offset to advance.
  static constexpr uint64_t kHeldBack = std::numeric_limits<uint64_t>::max();
  // The wake_bytes of a row that waits for the object store.
  static constexpr uint64_t kDownloading = kHeldBack - 1;

  Result<uint64_t> Admit(const FetchCall& call, uint64_t token, FetchSink& sink);
  Status MayServe(const Row& row);
  // Fails the rows of a follower that is out of sync.
  void CheckFollower();
  bool follows() const { return context_.machine.leadership().role != raft::Role::kLeader; }
  // Takes the row as far as it gets. The row may be gone afterwards.
  void Run(uint64_t number);
  void Confirm(Row* row, uint64_t number);
  bool Start(Row* row, uint64_t number);
  void SearchTime(Row* row, uint64_t number, int64_t timestamp_ms);
  void Read(Row* row, uint64_t number);
  // Whether this replica has surely applied all that was committed when the call came.
  bool IsCurrent(const Row& row) const;
  void AnswerEnd(Row* row, uint64_t number);
  // The end of the log at the row's isolation level.
  Offset VisibleEnd(const Row& row) const;
  // Whether an open transaction keeps the row from reading at `offset`.
  bool IsHeldBack(const Row& row, Offset offset) const;
  Status CheckRange(Offset offset) const;
  bool FindPlace(Row* row, uint64_t number);
  std::optional<std::vector<storage::Entry>> ReadMemory(const EntriesWanted& wanted);
  // False: they have no batch for the row, which has moved past them.
  bool TakeEntries(Row* row, uint64_t number, const std::vector<storage::Entry>& entries);
  // Waits if the log has less than `min_bytes` for the row.
  void AnswerOrWait(Row* row, uint64_t number, BatchSelection selected);
  void AnswerBatches(Row* row, uint64_t number, BatchSelection selected);
  // Records in tiered storage.
  bool IsEvicted(Offset offset) const { return offset < context_.machine.manifest().local_start().offset; }
  // False: the row has moved past entries without a batch for it.
  bool ReadEvicted(Row* row, uint64_t number);
  void OnDownloaded(uint64_t number);
  void OnStoreSearched(uint64_t number, const TimeSearch& search, const Result<std::optional<OffsetAndTimestamp>>& found);
  // Records before the clean point: what cleanings have kept of them.
  bool AmongKept(const Row& row) const;
  void PlaceAmongKept(Row* row);
  // False: there is none among these, and the row has moved on.
  bool TakeKept(Row* row, uint64_t number, const std::vector<storage::Entry>& entries);
  Status CheckMissed(const Row& row) const;
  void Park(Row* row, uint64_t number, uint64_t wake_bytes);
  void Unpark(Row* row, uint64_t number);

  void Ask(Row* row, uint64_t number, const Wanted& wanted);
  static Found LookUp(const storage::LogReader& log, GroupId group, const Wanted& wanted);
  void OnFound(uint64_t number, const Found& found);
  void OnTime(Row* row, uint64_t number, const Result<std::optional<OffsetAndTimestamp>>& found);
  void OnPlace(Row* row, uint64_t number, const Result<storage::EntryHeader>& header);
  void OnEntries(Row* row, uint64_t number, const Result<std::vector<storage::Entry>>& entries);

  void Fail(uint64_t number, const Status& status);
  void Answer(uint64_t number, FetchResult result);
  FetchResult Empty(const Row& row) const;

  void RememberPlace(Offset offset, LogIndex place);

  Context& context_;
  FollowerSync follower_sync_;
  std::shared_ptr<bool> alive_;  // what readers look at before they come back
  uint64_t next_number_ = 1;
  Rows rows_;
  std::multimap<uint64_t, uint64_t> by_bytes_;       // parked: wake_bytes -> row
  std::multimap<raft::Tick, uint64_t> by_deadline_;  // parked
  std::unordered_map<Offset, LogIndex> places_;
  std::deque<Offset> places_order_;
  LogIndex places_of_;  // the revision of the segments when they were noted
  Offset log_start_seen_;
  Offset last_stable_offset_seen_;
  uint64_t gaps_seen_ = 0;
  bool served_ = false;  // as the leader, at the last Advance or since
  FetchCounters counters_;
};

}  // namespace flotilla::partition
