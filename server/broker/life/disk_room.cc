#include "server/broker/life/disk_room.h"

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
// More than is written between two ticks. Nearer to the reserve the disk is looked at for each entry, which takes a microsecond.
constexpr uint64_t kNearBytes = 256 * flotilla::limits::kMiB;
// Upkeep stops this part of the reserve before the store does.
constexpr uint64_t kMarginShare = 32;
constexpr const char* kAdvice = " (storage.disk_reserve); nothing was appended; trim or delete topics, or enlarge the disk";

}  // namespace

DiskRoom::DiskRoom(const MemberContext& member, uint64_t reserve_bytes, std::function<DiskSpace()> space)
    : member_(member), reserve_bytes_(reserve_bytes), space_(std::move(space)) {
  member_.board.Register<internal::v1::TellDiskRoomRequest>(
      kTellDiskRoom, {.serve = [this](uint64_t id, const auto& request) { Hear(id, request); }, .repeatable = true});
}

Status DiskRoom::Admit(GroupId group, partition::Need need) {
  if (free_bytes_.value_or(0) < reserve_bytes_ + kNearBytes) Look();
  const Room needed = need == partition::Need::kRecords ? Room::kForRecords : Room::kForUpkeep;
  Status status = CheckOwn(needed);
  if (status.ok() && !others_.empty()) status = CheckMajority(group, needed);
  if (!status.ok()) ++refusals_;
  return status;
}

uint64_t DiskRoom::UpkeepFloorBytes() const { return reserve_bytes_ / 2 + reserve_bytes_ / kMarginShare; }

std::optional<uint64_t> DiskRoom::SpareBytes() const {
  uint64_t free_bytes = free_bytes_.value_or(UINT64_MAX);
  if (!others_.empty()) free_bytes = std::min(free_bytes, reserve_bytes_);  // they write what this node does
  if (free_bytes >= 2 * reserve_bytes_) return std::nullopt;
  return free_bytes - std::min(free_bytes, UpkeepFloorBytes());
}

Status DiskRoom::CheckOwn(Room needed) const {
  if (room_ >= needed) return {};
  return Status(Reason::kDiskFull, "the disk of node " + std::to_string(member_.self.value()) + " has " +
                                       std::to_string(*free_bytes_ >> 20) + " MiB free, below its reserve of " +
                                       std::to_string(reserve_bytes_ >> 20) + " MiB" + kAdvice)
      .With("node_id", member_.self.value())
      .With("free_bytes", *free_bytes_)
      .With("reserve_bytes", reserve_bytes_);
}

Status DiskRoom::CheckMajority(GroupId group, Room needed) const {
  const raft::RaftCore* core = member_.host.Find(group);
  if (core == nullptr) return {};
  const std::vector<ReplicaId>& voters = core->configuration().voters;
  size_t writing = 0;
  std::string full;
  NodeId one_full;
  for (const ReplicaId& voter : voters) {
    const auto heard = others_.find(voter.node);
    const metadata::Node* node = member_.image().FindNode(voter.node);
    if (heard != others_.end() && heard->second.room < needed) {
      one_full = voter.node;
      full += (full.empty() ? "node " : " and node ") + std::to_string(voter.node.value());
    } else if (voter.node == member_.self || (node != nullptr && node->alive)) {
      ++writing;
    }
  }
  if (full.empty() || writing > voters.size() / 2) return {};
  return Status(Reason::kDiskFull, "no majority of the replicas has room: the disk is below its reserve on " + full + kAdvice)
      .With("node_id", one_full.value());
}

void DiskRoom::Tick() {
  Look();
  const raft::Tick now = member_.time.now();
  if (tell_at_ <= now) Tell();
  std::erase_if(others_, [now](const auto& row) { return row.second.until <= now; });
}

void DiskRoom::Look() {
  const DiskSpace space = space_();
  if (space.total_bytes == 0) return;
  free_bytes_ = space.free_bytes;
  Room room = Room::kForRecords;
  if (space.free_bytes < reserve_bytes_) room = Room::kForUpkeep;
  if (space.free_bytes < UpkeepFloorBytes()) room = Room::kNone;
  if (std::exchange(room_, room) != room) tell_at_ = member_.time.now();
}

void DiskRoom::Tell() {
  if (!member_.image().cluster) return;
  tell_at_ = room_ == Room::kForRecords ? raft::kNever : member_.time.In(kTellEvery);
  internal::v1::TellDiskRoomRequest request;
  request.set_node_id(member_.self.value());
  request.set_refuses_records(room_ < Room::kForRecords);
  request.set_refuses_upkeep(room_ < Room::kForUpkeep);
  for (const metadata::Node* node : member_.image().LivingNodes()) {
    if (node->id == member_.self) continue;
    // An older node does not know the call, and goes on without it.
    member_.network.Call(node->description.peer_address, kTellDiskRoom, request.SerializeAsString(), kTellEvery,
                         [](const Result<std::string>&) {});
  }
}

void DiskRoom::Hear(uint64_t id, const internal::v1::TellDiskRoomRequest& request) {
  const NodeId node{request.node_id()};
  if (request.refuses_records()) {
    others_[node] = {.room = request.refuses_upkeep() ? Room::kNone : Room::kForUpkeep, .until = member_.time.In(kBelievedFor)};
  } else {
    others_.erase(node);
  }
  member_.board.Answer(id, internal::v1::TellDiskRoomResponse());
}

}  // namespace flotilla::broker
