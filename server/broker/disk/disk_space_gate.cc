#include "server/broker/disk/disk_space_gate.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>
#include <vector>

namespace flotilla::broker {
namespace {

constexpr std::string_view kTellDiskRoom = "/flotilla.internal.v1.MembershipService/TellDiskRoom";
constexpr Duration kTellEvery = std::chrono::seconds(1);
constexpr Duration kBelievedFor = std::chrono::seconds(4);
// More than is written between two ticks. Closer to the reserve, free space is measured for each entry, which takes a microsecond.
constexpr uint64_t kNearBytes = 256 * flotilla::limits::kMiB;
// Maintenance entries stop this fraction of the reserve before the store does.
constexpr uint64_t kMarginShare = 32;
constexpr const char* kNotAppended = " (storage.disk_reserve); nothing was appended; ";

}  // namespace

std::string DiskFullAdvice(const metadata::Image& image) {
  const bool has_store = image.store_token.number != 0;
  if (!has_store) return std::string(kDiskFullAdvice);
  return "uploads free the space of tiered topics, unless cluster health reports TIERING_FAILS; set tiering=on in large topics, or enlarge "
         "the disk";
}

DiskSpaceGate::DiskSpaceGate(const MemberContext& member, uint64_t reserve_bytes, std::function<DiskSpace()> space,
                             std::function<std::optional<std::string>()> tier_warning)
    : member_(member), reserve_bytes_(reserve_bytes), space_(std::move(space)), tier_warning_(std::move(tier_warning)) {
  member_.board.Register(this, &DiskSpaceGate::OnReport, {.name = kTellDiskRoom, .repeatable = true});
}

Status DiskSpaceGate::Admit(GroupId group, partition::Need need) {
  if (free_bytes_.value_or(0) < reserve_bytes_ + kNearBytes) Measure();
  const FreeSpace needed = need == partition::Need::kRecords ? FreeSpace::kForRecords : FreeSpace::kForUpkeep;
  Status status = CheckOwn(needed);
  if (status.ok() && !others_.empty()) status = CheckMajority(group, needed);
  if (!status.ok()) ++refusals_;
  return status;
}

uint64_t DiskSpaceGate::UpkeepFloorBytes() const { return reserve_bytes_ / 2 + reserve_bytes_ / kMarginShare; }

std::optional<uint64_t> DiskSpaceGate::SpareBytes() const {
  uint64_t free_bytes = free_bytes_.value_or(UINT64_MAX);
  if (!others_.empty()) free_bytes = std::min(free_bytes, reserve_bytes_);  // they write what this node does
  if (free_bytes >= 2 * reserve_bytes_) return std::nullopt;
  return free_bytes - std::min(free_bytes, UpkeepFloorBytes());
}

std::string DiskSpaceGate::Advice() const {
  const std::optional<std::string> warning = tier_warning_();
  return warning ? "repair the object store, so that tiered records are evicted; " + *warning : DiskFullAdvice(member_.image());
}

Status DiskSpaceGate::CheckOwn(FreeSpace needed) const {
  if (free_space_ >= needed) return {};
  return Status(Reason::kDiskFull, "the disk of node " + std::to_string(member_.self.value()) + " has " +
                                       std::to_string(*free_bytes_ >> 20) + " MiB free, below its reserve of " +
                                       std::to_string(reserve_bytes_ >> 20) + " MiB" + kNotAppended + Advice())
      .With("node_id", member_.self.value())
      .With("free_bytes", *free_bytes_)
      .With("reserve_bytes", reserve_bytes_);
}

Status DiskSpaceGate::CheckMajority(GroupId group, FreeSpace needed) const {
  const raft::RaftCore* core = member_.host.Find(group);
  if (core == nullptr) return {};
  const std::vector<ReplicaId>& voters = core->configuration().voters;
  size_t writing = 0;
  std::string full;
  NodeId one_full;
  for (const ReplicaId& voter : voters) {
    const auto heard = others_.find(voter.node);
    const metadata::Node* node = member_.image().FindNode(voter.node);
    if (heard != others_.end() && heard->second.free_space < needed) {
      one_full = voter.node;
      full += (full.empty() ? "node " : " and node ") + std::to_string(voter.node.value());
    } else if (voter.node == member_.self || (node != nullptr && node->alive)) {
      ++writing;
    }
  }
  if (full.empty() || writing > voters.size() / 2) return {};
  return Status(Reason::kDiskFull,
                "no majority of the replicas has free space: the disk is below its reserve on " + full + kNotAppended + Advice())
      .With("node_id", one_full.value());
}

void DiskSpaceGate::Tick() {
  Measure();
  const raft::Tick now = member_.time.now();
  if (report_at_ <= now) Report();
  std::erase_if(others_, [now](const auto& row) { return row.second.until <= now; });
}

void DiskSpaceGate::Measure() {
  const DiskSpace space = space_();
  if (space.total_bytes == 0) return;
  free_bytes_ = space.free_bytes;
  FreeSpace free_space = FreeSpace::kForRecords;
  if (space.free_bytes < reserve_bytes_) free_space = FreeSpace::kForUpkeep;
  if (space.free_bytes < UpkeepFloorBytes()) free_space = FreeSpace::kNone;
  if (std::exchange(free_space_, free_space) != free_space) report_at_ = member_.time.now();
}

void DiskSpaceGate::Report() {
  if (!member_.image().cluster) return;
  report_at_ = free_space_ == FreeSpace::kForRecords ? raft::kNever : member_.time.In(kTellEvery);
  internal::v1::TellDiskRoomRequest request;
  request.set_node_id(member_.self.value());
  request.set_refuses_records(free_space_ < FreeSpace::kForRecords);
  request.set_refuses_upkeep(free_space_ < FreeSpace::kForUpkeep);
  for (const metadata::Node* node : member_.image().LivingNodes()) {
    if (node->id == member_.self) continue;
    // An older node does not know the call, and goes on without it.
    member_.network.Call(node->description.peer_address, kTellDiskRoom, request.SerializeAsString(), kTellEvery,
                         [](const Result<std::string>&) {});
  }
}

void DiskSpaceGate::OnReport(PendingCall call, const internal::v1::TellDiskRoomRequest& request) {
  const NodeId node{request.node_id()};
  if (request.refuses_records()) {
    others_[node] = {.free_space = request.refuses_upkeep() ? FreeSpace::kNone : FreeSpace::kForUpkeep,
                     .until = member_.time.In(kBelievedFor)};
  } else {
    others_.erase(node);
  }
  call.RespondWith(internal::v1::TellDiskRoomResponse());
}

}  // namespace flotilla::broker
