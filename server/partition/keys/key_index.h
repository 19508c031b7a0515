// Maps each key of a partition to the log position of its newest record.
//
// The last entry in the log that has a key holds its newest record, whether new or compacted (compacted_records.h). So applying an entry
// overwrites its keys without reading the index. Recent keys are in memory; the rest are rows of the group in the store, which reader
// threads read. Rows are written with a delay, and a restart replays what was not written.
//
// That does not hold once the partition has had a transaction: the last record may be open or aborted. From then on the index has a cursor,
// and is updated in offset order, up to the last stable offset (key_indexer.h).
//
// Compaction moves records and does not update their rows. So a row's log index is valid only while that entry must be in the log; other
// records are found by offset (compacted_positions.h).
//
// A row can point to a deleted record, so callers check it against KeyBounds. Such rows are deleted lazily (key_maintenance.h).
//
// Runs on the group's executor, except for the free functions that encode and decode rows.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/partition/keys/key_filter.h"
#include "server/partition/limits.h"
#include "storage/base/bytes.h"
#include "storage/base/ids.h"
#include "storage/log/log_store.h"

namespace flotilla::partition {

struct KeyPosition {
  LogIndex index;  // of the entry
  Offset offset;
  bool deleted = false;  // the record is a tombstone
  bool operator==(const KeyPosition&) const = default;
};

// Decides whether a position is still valid.
struct KeyBounds {
  Offset log_start;      // trimmed up to here
  Offset forgotten_end;  // tombstones before it have expired

  bool HasValue(const KeyPosition& position) const { return !position.deleted && position.offset >= log_start; }
  // No older record of the key remains either, so its row may be deleted.
  bool IsObsolete(const KeyPosition& position) const {
    return position.offset < log_start || (position.deleted && position.offset < forgotten_end);
  }
};

// --- rows; any thread
inline constexpr std::string_view kKeyRows = "k:";
inline constexpr size_t kKeyPositionBytes = 17;
std::string KeyRowName(std::string_view key);
Bytes EncodeKeyPosition(const KeyPosition& position);
// CORRUPT_MESSAGE.
Result<KeyPosition> DecodeKeyPosition(std::string_view row);

// How far the index of a partition with transactions has read.
struct KeyCursor {
  Offset next = {};      // the committed records before it are indexed
  int64_t since_ms = 0;  // the log time at which the index was empty: see CompactionState::HasMissed
};

class KeyIndex {
 public:
  // Held during a read of the rows. Keys that were in memory when the read began stay there, so rows and memory together miss no key.
  using ReadPin = std::multiset<uint64_t>::iterator;

  // Call when the group opens. The stored mark distinguishes rows of this opening from those of earlier ones.
  void Open(const storage::LogReader& store, GroupId group);
  // Invalidates the stored rows, because the log was replaced. Removes the cursor.
  void Void();
  // Changes with each Void.
  uint64_t opening() const { return opening_; }

  // --- the cursor
  // Absent: the keys of entries are noted as the entries are applied.
  const std::optional<KeyCursor>& cursor() const { return cursor_; }
  // The cursor is stored with the rows.
  void SetCursor(const KeyCursor& cursor) { cursor_ = cursor; }
  // Returns nullopt if no cursor is stored, or it cannot be read.
  static std::optional<KeyCursor> StoredCursor(const storage::LogReader& store, GroupId group);

  // --- writing
  void NoteNew(std::string_view key, const KeyPosition& position);
  // Records the position of an old record.
  void Note(std::string_view key, const KeyPosition& position);
  // Adds the keys of new records to `filter` until it is destroyed.
  void ReportChangesTo(const std::shared_ptr<KeyFilter>& filter) { changes_ = filter; }
  // Whether rows should be written now.
  bool due() const;
  // Appends unwritten rows to `rows`. False: there were too many for one write, and some remain.
  bool WriteRows(std::vector<storage::StateWrite>* rows);

  // --- reading
  // Searches only the keys in memory.
  const KeyPosition* Find(std::string_view key) const;
  // Returns at most `count` in-memory keys after `after` that begin with `prefix`.
  std::vector<std::pair<std::string, KeyPosition>> From(std::string_view prefix, const std::optional<std::string>& after,
                                                        size_t count) const;
  template <typename Visit>
  void ForEachInMemory(Visit visit) const {
    for (const auto& [key, recent] : recent_) visit(key, recent.position);
  }
  // The store has no valid rows.
  bool is_void() const { return void_; }
  ReadPin BeginRead() { return pins_.insert(written_); }
  void EndRead(ReadPin pin) { pins_.erase(pin); }

  // --- maintenance
  // Some written rows are not confirmed yet.
  bool unconfirmed() const { return marked_ > written_; }
  // `mark` was read from the store: the rows up to it are stored.
  void Confirm(std::string_view mark);
  static constexpr std::string_view kMarkRow = "keys";
  // Deletes an obsolete row with the next write.
  void Drop(std::string key) { dropped_.push_back(std::move(key)); }
  bool drops() const { return !dropped_.empty(); }

 private:
  struct Recent {
    KeyPosition position;
    uint64_t mark = 0;     // the number of the first mark after it was noted
    bool written = false;  // returned by WriteRows, perhaps not confirmed yet
  };
  void Forget();

  std::map<std::string, Recent, std::less<>> recent_;
  std::deque<decltype(recent_)::iterator> unwritten_;
  size_t unwritten_bytes_ = 0;
  std::vector<std::string> dropped_;
  bool void_ = false;
  bool voided_ = false;  // WriteRows has returned the write that deletes the invalid rows
  uint64_t opening_ = 0;
  uint64_t marked_ = 0;   // the number of the last mark that WriteRows has returned
  uint64_t written_ = 0;  // the rows up to this mark are in the store
  std::multiset<uint64_t> pins_;
  std::optional<KeyCursor> cursor_;
  std::weak_ptr<KeyFilter> changes_;
};

}  // namespace flotilla::partition
