// Holds back RocksDB's own compactions where a disk that is nearly full may have no room for them. One that runs out of room ends the
// process, and would begin again at each start. A family that is held stalls no writes; its reads look into more files.
#pragma once

#include <cstdint>
#include <set>

#include "storage/rocks/engine.h"

namespace flotilla::storage {

// The janitor's thread only.
class CompactionBrake {
 public:
  // `engine` outlives this. It opens with all families held when the disk is nearly full.
  CompactionBrake(Engine& engine, uint64_t reserve_bytes);

  // Holds and releases families by what is free now.
  void Look();

 private:
  Engine& engine_;
  const uint64_t reserve_bytes_;
  std::set<Family> held_;
};

}  // namespace flotilla::storage
