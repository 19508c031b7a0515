// Reading by key: the newest record of each given key, or of all keys with a prefix, in byte order.
//
//   reads.Lookup({.keys = {"user-7", "user-8"}}, token, sink);
//   reads.Scan({.prefix = "user-", .after = "user-8", .count = 100}, token, sink);
//
// Reads are linearizable: the leader confirms its leadership first. A record's position comes from memory, or a reader thread reads it from
// the key rows. The record itself is read from the log.
//
// With transactions, reads see committed records only, and wait for the key index (key_indexer.h).
//
// Sinks are called on the group's executor, sometimes before the call returns; they post and do not call back.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "raft/node/raft_host.h"
#include "server/partition/keys/key_index.h"
#include "storage/base/bytes.h"
#include "storage/base/status.h"

namespace flotilla::partition {

struct Context;
class ScanPrefetch;

struct KeyedRecord {
  Offset offset;
  int64_t append_timestamp_ms = 0;
  Bytes record;  // serialized, without tag and length
};

// The record that a condition on a key was checked against.
struct CheckedRecord {
  KeyPosition position;
  LogIndex compaction_revision;  // the record is in the log while the revision is unchanged
};

struct KeyLookup {
  std::vector<std::string> keys;
  size_t bytes_max = limits::kKeyAnswerBytesMax;  // approximate; at least one record is returned
  LogIndex applied = {};                          // the read waits until this entry is applied
  // For a single key: the answer is this record although the key has a newer one, unless compaction may have removed it.
  std::optional<CheckedRecord> checked = {};
  // With transactions the read waits until the key index has reached the high watermark of its arrival: NOT_CAUGHT_UP at `deadline`.
  bool stale_ok = false;  // it waits only until the index has reached the last stable offset
  raft::Tick deadline = raft::kNever;
};
struct KeyScan {
  std::string prefix;
  std::optional<std::string> after = {};
  size_t count = 100;
  size_t bytes_max = limits::kKeyAnswerBytesMax;
  // As in KeyLookup.
  bool stale_ok = false;
  raft::Tick deadline = raft::kNever;
  // Optional (scan_prefetch.h). The caller must not use it until KeyAnswer::prefetch returns it.
  std::shared_ptr<ScanPrefetch> prefetch = {};
};

struct KeyAnswer {
  // NOT_LEADER, NO_LEADER, CANCELLED, OVERLOADED, UNSUPPORTED, NOT_CAUGHT_UP; with a single replica also DATA_LOSS, STORAGE_FAILED.
  Status status;
  // Lookup: one per key, in order; nothing for a missing or deleted key. The last ones are omitted when the response is full. Scan: only
  // keys that have a record.
  std::vector<std::optional<KeyedRecord>> records;
  // Scan: the last key that was scanned. Absent: all were.
  std::optional<std::string> upto;
  std::shared_ptr<ScanPrefetch> prefetch = {};  // of a scan that succeeded
};

class KeySink {
 public:
  virtual ~KeySink() = default;
  virtual void OnKeys(uint64_t token, KeyAnswer answer) = 0;
};

class KeyReads final : private raft::ReadSink {
 public:
  // `context` outlives this.
  explicit KeyReads(Context& context) : context_(context), alive_(std::make_shared<bool>(true)) {}

  void Lookup(KeyLookup call, uint64_t token, KeySink& sink) { Admit(std::move(call), token, sink); }
  void Scan(KeyScan call, uint64_t token, KeySink& sink) { Admit(std::move(call), token, sink); }
  // The sink is being destroyed.
  void Forget(KeySink& sink);

  // Call after entries were applied, after losing leadership, and on each tick.
  void Advance();
  void Close(const Status& outcome);
  size_t waiting() const { return rows_.size(); }

 private:
  using Call = std::variant<KeyLookup, KeyScan>;
  enum class Stage : uint8_t { kConfirming, kApplying, kReading };
  struct Row {
    KeySink* sink;
    uint64_t token;
    Call call;
    Stage stage = Stage::kConfirming;
    Term term;           // in which the call was admitted
    uint32_t times = 0;  // retries because compaction overtook the reader thread
    std::optional<KeyIndex::ReadPin> pin = {};
    LogIndex keys_since = {};  // KeyMode::since when the read began
    raft::Tick came_at = 0;
    Offset needs_indexed = {};  // the read waits until the key index has reached this offset
  };
  struct Job;   // on a reader
  struct Done;  // back on the executor

  void Admit(Call call, uint64_t token, KeySink& sink);
  // Advances the call as far as possible. May erase its row.
  void Run(uint64_t number);
  // NOT_CAUGHT_UP: the key index has not reached that offset.
  Status NotIndexed(Offset offset) const;
  void OnRead(uint64_t token, const Status& status, LogIndex index) override;
  void OnDone(uint64_t number, KeyAnswer answer);
  void Answer(uint64_t number, KeyAnswer answer);

  Context& context_;
  std::shared_ptr<bool> alive_;
  uint64_t next_number_ = 1;
  std::map<uint64_t, Row> rows_;
};

// --- What reader threads do

// Returns the key's stored position, or nullopt if the key has no row.
Result<std::optional<KeyPosition>> StoredPosition(const storage::LogReader& log, GroupId group, std::string_view key);

}  // namespace flotilla::partition
