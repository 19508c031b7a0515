// Who gets which partition. Pure, and bounded: the same question has the same answer, found in a number of steps that depends on its
// size alone.
//
//   std::vector<uint32_t> owners = Assign({.members = 3, .partitions = {{.holder = 0, .eligible = &all}, ...}});
//
// Three aims, the strongest first. Members have equally many partitions, to within one, as far as they asked for the same topics. A
// partition is with a member of its rack. A partition stays where it is.
#pragma once

#include <cstdint>
#include <vector>

namespace flotilla::groups {

inline constexpr uint32_t kNobody = UINT32_MAX;

// Racks are numbered from 1.
using Rack = uint32_t;
inline constexpr Rack kNoRack = 0;

struct AssignedPartition {
  // The member that has it, or last had it; kNobody.
  uint32_t holder = kNobody;
  // Members that asked for its topic, ascending. Lives until the answer is there.
  const std::vector<uint32_t>* eligible = nullptr;
  Rack rack = kNoRack;
};
struct AssignmentInput {
  uint32_t members = 0;
  std::vector<AssignedPartition> partitions;
  // By member; empty: none has a rack.
  std::vector<Rack> member_racks = {};
  // Whether partitions change hands for the sake of racks alone. Else racks only decide which ones move, and to whom.
  bool moves_for_racks = false;
};

// For each partition its member; kNobody where none is eligible.
std::vector<uint32_t> Assign(const AssignmentInput& input);

}  // namespace flotilla::groups
