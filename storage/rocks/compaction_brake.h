// Disables RocksDB's own compactions of a family while the disk may have too little free space for them. They would be cancelled
// again and again (compaction_guard.h). A family with compactions disabled does not stall writes, but its reads touch more files.
#pragma once

#include <set>

#include "storage/rocks/engine.h"

namespace flotilla::storage {

// The janitor's thread only.
class CompactionBrake {
 public:
  // `engine` outlives this. It opens with compactions disabled in all families unless the disk has plenty of free space.
  explicit CompactionBrake(Engine& engine);

  // Disables or enables each family's compactions according to the current free space.
  void Update();

 private:
  Engine& engine_;
  std::set<Family> held_;
};

}  // namespace flotilla::storage
