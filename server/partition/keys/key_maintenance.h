// Background maintenance of the key index, on every replica. It frees memory once rows are stored, and deletes the rows of keys that a
// compaction has removed.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/partition/context.h"
#include "server/partition/keys/key_index.h"

namespace flotilla::partition {

class KeyMaintenance {
 public:
  explicit KeyMaintenance(Context& context) : context_(context), alive_(std::make_shared<bool>(true)) {}

  void OnTick();
  // Whether OnTick has nothing to do until more entries are applied.
  bool idle() const;

 private:
  // The result of one read on a reader thread: of the mark, or of some rows.
  struct Found {
    std::string mark;
    std::vector<std::string> dead;
    std::optional<std::string> after;  // where the scan continues; nullopt at its end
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
  // The compaction after which the rows are swept, and the sweep's progress. Without `after_` it is done.
  LogIndex swept_for_;
  std::optional<std::string> after_;
  std::optional<KeyIndex::ReadPin> pin_;
};

}  // namespace flotilla::partition
