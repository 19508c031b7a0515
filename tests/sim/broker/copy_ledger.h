// What a copy must contain while it is promoted and turned into a copy again, over and over.
//
// The log is a series of generations, separated by barriers. In a copied generation it equals that generation's source, offset for offset.
// In a written generation it holds ordinary writes, without gaps.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <string>

#include "storage/base/random.h"
#include "tests/sim/verdict.h"

namespace flotilla::sim::broker {

class CopyLedger {
 public:
  struct Record {
    uint64_t number = 0;
    std::string key = {};
    int64_t append_ms = 0;
    bool operator==(const Record&) const = default;
  };
  using Records = std::map<int64_t, Record>;  // by offset

  struct Generation {
    bool copied = true;
    int64_t begin = 0;
    bool opened = false;  // its mode may have been set
    int64_t acknowledged_end = 0;
    // The source goes on after the next barrier, as a site does that was given up.
    Records source = {};
    int64_t source_end = 0;
  };

  // `compacted`: a record may be missing once the log has a newer one with its key.
  CopyLedger(Verdict& verdict, bool compacted) : verdict_(verdict), compacted_(compacted) {}

  bool compacted() const { return compacted_; }
  size_t current() const { return generations_.size() - 1; }
  const Generation& generation(size_t index) const { return generations_[index]; }

  // Adds a gap, a batch or both to the source of a generation.
  void GrowSource(size_t index, Random& random);
  uint64_t NewWrite() { return next_number_++; }

  // A barrier in the read-only topic has returned `end`. The next generation begins there.
  void EndGeneration(int64_t end);
  void OpenGeneration() { generations_.back().opened = true; }

  void Copied(size_t index, int64_t end);
  void Written(uint64_t number, int64_t offset);
  void Rejected(uint64_t number);
  // A fetch has returned `records` for the offsets [from, next).
  void Fetched(int64_t from, int64_t next, const Records& records, int64_t high_watermark);

 private:
  size_t GenerationAt(int64_t offset) const;
  int64_t EndOf(size_t index) const;
  void CheckCopied(size_t index, int64_t from, int64_t next, const Records& records, int64_t high_watermark);
  void CheckWritten(int64_t from, int64_t next, const Records& records);
  void NoteWrite(uint64_t number, int64_t offset);
  bool IsReplaced(int64_t offset, const std::string& key, int64_t high_watermark) const;

  Verdict& verdict_;
  const bool compacted_;
  std::deque<Generation> generations_ = {Generation{.opened = true}};
  uint64_t next_number_ = 1;
  std::map<int64_t, uint64_t> writes_;  // acknowledged or read, by offset
  std::set<uint64_t> appended_;
  std::set<uint64_t> rejected_;
};

}  // namespace flotilla::sim::broker
