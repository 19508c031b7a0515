// In which entry a kept record stands, by its offset.
//
// A cleaning's marks lead to within a MiB of it (clean_state.h). For each mark a row lists the entries behind it, so that a lookup reads
// one entry. The rows only save time: where one is missing or short, the log is walked from the mark on.
#pragma once

#include <string>
#include <vector>

#include "server/partition/clean_state.h"
#include "storage/log/log_store.h"

namespace flotilla::partition {

// Makes the rows. The group's executor.
class KeptPlaces {
 public:
  // The entry at `index` is applied, and `cleaning` has its mark.
  void Note(const Cleaning& cleaning, LogIndex index, const KeptBatch& kept);
  // Nobody reads what it kept any more.
  void Forget(const Cleaning& cleaning);
  // The rows in the store are of a log that is no longer there.
  void Void();
  void WriteRows(std::vector<storage::StateWrite>* rows);

 private:
  void EndList();

  LogIndex mark_;
  std::string list_;  // of the entries behind that mark
  std::vector<storage::StateWrite> unwritten_;
};

// The entry of the ended `cleaning` that is about `offset`. TRIMMED: another cleaning has ended since. DATA_LOSS. On a reader.
Result<storage::Entry> ReadKept(const storage::LogReader& log, GroupId group, const Cleaning& cleaning, Offset offset);

}  // namespace flotilla::partition
