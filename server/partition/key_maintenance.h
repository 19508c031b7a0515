// What keeps the rows of keys in order, on every replica and beside everything else: memory is given back when rows are in the store, and
// rows of keys that are gone are deleted after the cleaning that let go of them.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/partition/context.h"
#include "server/partition/key_index.h"

namespace flotilla::partition {

class KeyMaintenance {
 public:
  explicit KeyMaintenance(Context& context) : context_(context), alive_(std::make_shared<bool>(true)) {}

  void OnTick();

 private:
  // One look of a reader thread: at the mark, or at some rows.
  struct Found {
    std::string mark;
    std::vector<std::string> dead;
    std::optional<std::string> after;  // nothing: these were the last
  };
  struct Job;
  struct Done;

  static Found ScanRows(const storage::LogReader& log, GroupId group, const KeyBounds& bounds, const std::string& after);
  void Ask(bool rows);
  void OnFound(bool rows, const Found& found);

  Context& context_;
  std::shared_ptr<bool> alive_;
  bool asking_ = false;
  raft::Tick confirm_at_ = 0;
  // The cleaning after which rows are looked through, and how far that has come. Without `after_` it is done.
  LogIndex swept_for_;
  std::optional<std::string> after_;
  std::optional<KeyIndex::ReadPin> pin_;
};

}  // namespace flotilla::partition
