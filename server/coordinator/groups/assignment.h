// The sticky, rack-aware partition assignor. It is deterministic, and the number of its steps depends only on the size of the input.
//
//   std::vector<uint32_t> owners = Assign({.members = 3, .partitions = {{.holder = 0, .eligible = &all}, ...}});
//
// Three goals, the strongest first. Members with the same subscription own equally many partitions, to within one. A partition goes to a
// member in its rack. A partition stays with its current owner.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

namespace flotilla::groups {

// Kafka's names for Assign and AssignRanges.
inline constexpr std::string_view kUniformAssignor = "uniform";
inline constexpr std::string_view kRangeAssignor = "range";

inline constexpr uint32_t kNobody = UINT32_MAX;

// Racks are numbered from 1.
using Rack = uint32_t;
inline constexpr Rack kNoRack = 0;

struct AssignedPartition {
  // The current or last owner; kNobody if there is none.
  uint32_t holder = kNobody;
  // The members that subscribe to the partition's topic, ascending. Must stay valid until Assign returns.
  const std::vector<uint32_t>* eligible = nullptr;
  Rack rack = kNoRack;
};
struct AssignmentInput {
  uint32_t members = 0;
  std::vector<AssignedPartition> partitions;
  // By member; empty: none has a rack.
  std::vector<Rack> member_racks = {};
  // Whether a rebalance may move partitions only to align racks. Otherwise racks only decide which partitions move, and to whom.
  bool moves_for_racks = false;
};

// Returns the owner of each partition; kNobody where no member is eligible.
std::vector<uint32_t> Assign(const AssignmentInput& input);
// As Assign, but each eligible member gets one range of each topic. Topics with the same subscribers and partition count are therefore
// co-partitioned, as a join needs. The partitions of a topic are adjacent and ascending, and only they share one `eligible`.
std::vector<uint32_t> AssignRanges(const AssignmentInput& input);

}  // namespace flotilla::groups
