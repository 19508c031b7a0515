// The newest record of each key of a partition: where in the log it stands.
//
// The log decides. In its order the last entry with a key has the key's newest record, be it new or kept (compacted_records.h), so an entry
// is applied by noting its keys, without a look at what was there. What was noted lately is in memory; the rest are rows of the group in
// the store, which reader threads look at. Rows are written a little later, and a restart applies again what was not written.
//
// A cleaning moves records and leaves their rows alone. So a row's index counts only while that entry has to be in the log; other
// records are found by their offsets (compacted_positions.h).
//
// A row can be of a record that is gone: who finds one compares it with the partition's clean state (KeyBounds). Such rows are deleted when
// somebody comes by (key_maintenance.h).
//
// The group's executor, but for the functions about rows.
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

#include "server/partition/key_filter.h"
#include "server/partition/limits.h"
#include "storage/base/bytes.h"
#include "storage/base/ids.h"
#include "storage/log/log_store.h"

namespace flotilla::partition {

struct KeyPosition {
  LogIndex index;  // of the entry
  Offset offset;
  bool deleted = false;  // the record deletes the key
  bool operator==(const KeyPosition&) const = default;
};

// What a place has to be compared with.
struct KeyBounds {
  Offset log_start;      // trimmed up to here
  Offset forgotten_end;  // deletions before it have had their time

  bool HasValue(const KeyPosition& position) const { return !position.deleted && position.offset >= log_start; }
  // Nothing older of the key is left either: its row may go.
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

class KeyIndex {
 public:
  // A look at the rows that is under way: what was in memory when it began stays there, so that together they miss nothing.
  using ReadPin = std::multiset<LogIndex>::iterator;

  // When the group opens: rows of this opening and of earlier ones are told apart by what was last written.
  void Open(const storage::LogReader& store, GroupId group);
  // The rows in the store are of a log that is no longer there, and count for nothing.
  void Void();

  // --- entries, as they are applied
  void NoteNew(std::string_view key, const KeyPosition& position);
  // The entry at `applied` tells where an old record stands.
  void Note(std::string_view key, const KeyPosition& position, LogIndex applied);
  // Keys of new records are added to `filter` while it lives.
  void ReportChangesTo(const std::shared_ptr<KeyFilter>& filter) { changes_ = filter; }
  // Rows should be written.
  bool due() const;
  // Appends rows; how far they reach with those before: false when there are too many for one time.
  bool WriteRows(LogIndex applied, std::vector<storage::StateWrite>* rows);

  // --- looking
  // Only in memory.
  const KeyPosition* Find(std::string_view key) const;
  // Keys of memory behind `after` that begin with `prefix`, at most `count` of them.
  std::vector<std::pair<std::string, KeyPosition>> From(std::string_view prefix, const std::optional<std::string>& after,
                                                        size_t count) const;
  template <typename Visit>
  void ForEachInMemory(Visit visit) const {
    for (const auto& [key, recent] : recent_) visit(key, recent.position);
  }
  // The store has no rows that count.
  bool is_void() const { return void_; }
  ReadPin BeginRead() { return pins_.insert(written_); }
  void EndRead(ReadPin pin) { pins_.erase(pin); }

  // --- upkeep
  // Rows were written that nobody has confirmed yet.
  bool unconfirmed() const { return marked_ > written_; }
  // What the store's mark says: rows up to there are in it.
  void Confirm(std::string_view mark);
  static constexpr std::string_view kMarkRow = "keys";
  // The row is of a record that is gone, and is deleted with the next rows.
  void Drop(std::string key) { dropped_.push_back(std::move(key)); }
  bool drops() const { return !dropped_.empty(); }

  size_t keys_in_memory() const { return recent_.size(); }

 private:
  struct Recent {
    KeyPosition position;
    LogIndex noted_at;
    bool written = false;  // given out, if not confirmed
  };
  void Forget();

  std::map<std::string, Recent, std::less<>> recent_;
  std::deque<decltype(recent_)::iterator> unwritten_;
  size_t unwritten_bytes_ = 0;
  std::vector<std::string> dropped_;
  bool void_ = false;
  bool voided_ = false;  // the row that deletes the old ones was given out
  LogIndex void_until_;  // confirmed up to here it has been written
  uint64_t opening_ = 0;
  LogIndex marked_;   // rows up to here were given out
  LogIndex written_;  // and up to here they are in the store
  std::multiset<LogIndex> pins_;
  std::weak_ptr<KeyFilter> changes_;
};

}  // namespace flotilla::partition
