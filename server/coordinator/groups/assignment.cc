#include "server/coordinator/groups/assignment.h"

#include <algorithm>
#include <deque>
#include <map>
#include <set>

namespace flotilla::groups {
namespace {

// Each pass improves the balance. One pass is enough unless subscriptions differ.
constexpr int kPassesMax = 8;
// The most partitions that are tried as the other half of one swap.
constexpr int kSwapsTriedMax = 256;

// Builds one assignment.
class Assignor {
 public:
  // Each member keeps the partitions that it owns and still subscribes to.
  explicit Assignor(const AssignmentInput& input) : input_(input), owners_(input.partitions.size(), kNobody), loads_(input.members) {
    for (size_t i = 0; i < owners_.size(); ++i) {
      if (IsEligible(i, HolderOf(i))) Give(i, HolderOf(i));
    }
  }

  void AssignUnowned() {
    for (size_t i = 0; i < owners_.size(); ++i) {
      if (owners_[i] == kNobody && !EligibleFor(i).empty()) Give(i, LeastLoaded(i));
    }
  }

  void Balance() {
    for (int pass = 0; pass < kPassesMax; ++pass) {
      if (!TakeFromMostLoaded()) return;
    }
  }

  // Moves partitions to members in their racks, and keeps the balance. Unless `moves_more` is set, the number of moved partitions does not
  // grow.
  void AlignRacks(bool moves_more) {
    OffRack off_rack;
    for (size_t i = 0; i < owners_.size(); ++i) {
      if (IsOffRack(i)) off_rack[RackOf(owners_[i])].insert(i);
    }
    for (size_t i = 0; i < owners_.size(); ++i) {
      if (!IsOffRack(i) || input_.partitions[i].rack == kNoRack || SwapIntoRack(i, moves_more, &off_rack)) continue;
      const uint32_t taker = LeastLoaded(i);
      if (!IsSameRack(i, taker) || loads_[taker] >= loads_[owners_[i]] || (!moves_more && MovesAdded(i, taker) > 0)) continue;
      Reassign(i, taker, &off_rack);
    }
  }

  const std::vector<uint32_t>& owners() const { return owners_; }

 private:
  // By rack: the partitions that its members own and whose leader is in another rack.
  using OffRack = std::map<Rack, std::set<size_t>>;

  uint32_t HolderOf(size_t partition) const { return input_.partitions[partition].holder; }
  const std::vector<uint32_t>& EligibleFor(size_t partition) const { return *input_.partitions[partition].eligible; }
  bool IsEligible(size_t partition, uint32_t member) const {
    return std::binary_search(EligibleFor(partition).begin(), EligibleFor(partition).end(), member);
  }
  Rack RackOf(uint32_t member) const { return input_.member_racks.empty() ? kNoRack : input_.member_racks[member]; }
  bool IsSameRack(size_t partition, uint32_t member) const {
    const Rack rack = input_.partitions[partition].rack;
    return rack != kNoRack && rack == RackOf(member);
  }
  bool IsOffRack(size_t partition) const { return owners_[partition] != kNobody && !IsSameRack(partition, owners_[partition]); }
  // How the number of moved partitions changes if the member gets this one: 1, 0 or -1.
  int MovesAdded(size_t partition, uint32_t member) const {
    return (owners_[partition] == HolderOf(partition) ? 1 : 0) - (member == HolderOf(partition) ? 1 : 0);
  }

  // On a tie, prefers a member in the partition's rack.
  uint32_t LeastLoaded(size_t partition) const {
    uint32_t best = EligibleFor(partition).front();
    for (const uint32_t member : EligibleFor(partition)) {
      if (loads_[member] > loads_[best]) continue;
      if (loads_[member] < loads_[best] || (IsSameRack(partition, member) && !IsSameRack(partition, best))) best = member;
    }
    return best;
  }

  void Give(size_t partition, uint32_t member) {
    if (owners_[partition] != kNobody) --loads_[owners_[partition]];
    owners_[partition] = member;
    ++loads_[member];
  }

  // The most loaded members give first, one partition each, so no member gives away a partition that it must get back. Each partition is
  // offered at most once. Returns whether any partition moved.
  bool TakeFromMostLoaded() {
    if (loads_.empty()) return false;
    std::vector<std::deque<size_t>> offers(loads_.size());
    for (size_t i = 0; i < owners_.size(); ++i) {
      if (owners_[i] != kNobody) offers[owners_[i]].push_back(i);
    }
    bool taken = false;
    const uint32_t least = *std::min_element(loads_.begin(), loads_.end());
    for (uint32_t load = *std::max_element(loads_.begin(), loads_.end()); load > least + 1; --load) {
      for (uint32_t member = 0; member < loads_.size(); ++member) {
        if (loads_[member] == load) taken |= GiveOneAway(&offers[member]);
      }
    }
    return taken;
  }

  // A partition moves only to a member that owns at least two fewer, so the sum of the squared loads falls each time.
  bool GiveOneAway(std::deque<size_t>* offers) {
    while (!offers->empty()) {
      const size_t partition = offers->front();
      offers->pop_front();
      const uint32_t taker = LeastLoaded(partition);
      if (loads_[owners_[partition]] <= loads_[taker] + 1) continue;
      Give(partition, taker);
      return true;
    }
    return false;
  }

  // Swaps the partition with an off-rack partition of a member in its rack. Returns false if none fits.
  bool SwapIntoRack(size_t partition, bool moves_more, OffRack* off_rack) {
    const uint32_t giver = owners_[partition];
    int tried = 0;
    for (const size_t other : (*off_rack)[input_.partitions[partition].rack]) {
      if (++tried > kSwapsTriedMax) break;
      const uint32_t taker = owners_[other];
      if (!moves_more && MovesAdded(partition, taker) + MovesAdded(other, giver) > 0) continue;
      if (!IsEligible(partition, taker) || !IsEligible(other, giver)) continue;
      Reassign(partition, taker, off_rack);
      Reassign(other, giver, off_rack);
      return true;
    }
    return false;
  }

  void Reassign(size_t partition, uint32_t member, OffRack* off_rack) {
    (*off_rack)[RackOf(owners_[partition])].erase(partition);
    Give(partition, member);
    if (IsOffRack(partition)) (*off_rack)[RackOf(member)].insert(partition);
  }

  const AssignmentInput& input_;
  std::vector<uint32_t> owners_;
  std::vector<uint32_t> loads_;
};

}  // namespace

std::vector<uint32_t> Assign(const AssignmentInput& input) {
  Assignor assignor(input);
  assignor.AssignUnowned();
  assignor.Balance();
  if (input.member_racks.empty()) return assignor.owners();
  assignor.AlignRacks(/*moves_more=*/false);
  if (input.moves_for_racks) assignor.AlignRacks(/*moves_more=*/true);
  assignor.Balance();  // with different subscriptions, a swap may allow a better balance
  return assignor.owners();
}

std::vector<uint32_t> AssignRanges(const AssignmentInput& input) {
  std::vector<uint32_t> owners;
  for (auto first = input.partitions.begin(); first != input.partitions.end();) {
    const std::vector<uint32_t>& members = *first->eligible;
    const auto end = std::find_if(first, input.partitions.end(), [&members](const auto& next) { return next.eligible != &members; });
    const auto count = static_cast<size_t>(end - first);
    if (members.empty()) owners.insert(owners.end(), count, kNobody);
    for (size_t i = 0; i < members.size(); ++i) {
      owners.insert(owners.end(), count / members.size() + (i < count % members.size() ? 1 : 0), members[i]);
    }
    first = end;
  }
  return owners;
}

}  // namespace flotilla::groups
