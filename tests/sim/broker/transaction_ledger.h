// What the clients of transactions wrote, were told and read, and the invariants over that.
//
//   const uint64_t transaction = ledger.Begin();
//   const uint64_t record = ledger.Write(transaction, {.partition = {"out", 0}});
//   ledger.CommitRequested(transaction);
//   ledger.Fetched({"out", 0}, 0, 1, {{0, record}});
//
// Transactions and records are numbered from 1. All attempts of one Commit are one transaction here, so at most one may become visible.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/verdict.h"

namespace flotilla::sim::broker {

class TransactionLedger {
 public:
  using TopicPartition = std::pair<std::string, int32_t>;
  using RecordsByOffset = std::map<int64_t, uint64_t>;
  struct Record {
    TopicPartition partition = {};
    // In a compacted topic. Each key has one writer, whose transactions follow each other.
    std::string key = {};
    bool tombstone = false;
    // Of an output record: the group that made it, and its input record.
    std::string group = {};
    uint64_t input = 0;
  };

  // `verdict` outlives it.
  explicit TransactionLedger(Verdict& verdict) : verdict_(verdict) {}

  // --- writers
  uint64_t Begin();
  uint64_t Write(uint64_t transaction, Record record);
  // From now on its records may become visible.
  void CommitRequested(uint64_t transaction);
  void Committed(uint64_t transaction);
  void Aborted(uint64_t transaction);

  // --- readers, with read committed
  void Saw(const TopicPartition& partition, int64_t offset, uint64_t record);
  // `records` is all that a fetch returned of [first, end), in a topic without compaction.
  void Fetched(const TopicPartition& partition, int64_t first, int64_t end, const RecordsByOffset& records);
  // The latest record or tombstone of the key that is known to be committed. 0: none.
  uint64_t LatestCommitted(const std::string& key) const;
  // `floor`: LatestCommitted when the read began. `record` 0: the key has no value.
  void LookedUp(const std::string& key, uint64_t floor, uint64_t record);

  // --- the end of a run. Empty: nothing is missing.
  // A record of a committed transaction that nobody has read.
  std::string MissingRecord() const;
  // A visible record of `input` that is not below the group's committed offset, or has no visible output.
  std::string MissingOutput(const std::string& group, const TopicPartition& input, int64_t committed_offset) const;

 private:
  enum class State : uint8_t { kOpen, kCommitRequested, kCommitted, kAborted };
  struct Written {
    Record record;
    uint64_t transaction = 0;
    std::optional<int64_t> offset = {};  // where it was read
  };
  struct Log {
    RecordsByOffset visible;
    int64_t fetched_to = 0;  // `visible` is complete below it
  };

  State StateOf(uint64_t record) const { return states_[records_[record - 1].transaction - 1]; }
  // False: the record must not be visible.
  bool MarkVisible(uint64_t record);

  Verdict& verdict_;
  std::vector<State> states_;
  std::vector<Written> records_;
  std::map<TopicPartition, Log> logs_;
  std::map<std::string, std::vector<uint64_t>> records_by_key_;
  std::map<std::pair<std::string, uint64_t>, uint64_t> outputs_;  // by group and input record
};

}  // namespace flotilla::sim::broker
