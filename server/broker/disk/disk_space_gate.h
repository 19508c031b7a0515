// Tracks the free space of the cluster's disks, so that a leader can reject an entry before it is in the log.
//
// Produce requests need the whole disk reserve to be free. Stores write until half of it is left: that margin is for maintenance entries
// (partition::Need), and for entries in flight when the reserve was reached. A node below its reserve notifies the others, because their
// entries need a majority of disks.
//
// Executor only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "flotilla/internal/v1/peer.pb.h"
#include "server/broker/disk/disk_fitness.h"
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

// What an operator should do about a full disk.
std::string DiskFullAdvice(const metadata::Image& image);

class DiskSpaceGate final : public CallService, public partition::DiskGate {
 public:
  // `tier_warning` returns why tiered storage fails on this node, if it does.
  DiskSpaceGate(const MemberContext& member, uint64_t reserve_bytes, std::function<DiskSpace()> space,
                std::function<std::optional<std::string>()> tier_warning);

  Status Admit(GroupId group, partition::Need need) override;
  std::optional<uint64_t> SpareBytes() const override;
  void Tick() override;
  // The number of entries that Admit rejected.
  uint64_t refusals() const { return refusals_; }

 private:
  enum class FreeSpace : uint8_t { kNone, kForUpkeep, kForRecords };
  struct PeerReport {
    FreeSpace free_space = FreeSpace::kForRecords;
    raft::Tick until = 0;
  };

  uint64_t UpkeepFloorBytes() const;
  void Measure();
  void Report();
  void OnReport(PendingCall call, const internal::v1::TellDiskRoomRequest& request);
  std::string Advice() const;
  Status CheckOwn(FreeSpace needed) const;
  Status CheckMajority(GroupId group, FreeSpace needed) const;

  const MemberContext member_;
  const uint64_t reserve_bytes_;
  const std::function<DiskSpace()> space_;
  const std::function<std::optional<std::string>()> tier_warning_;
  std::optional<uint64_t> free_bytes_;  // nothing: not known
  FreeSpace free_space_ = FreeSpace::kForRecords;
  raft::Tick report_at_ = raft::kNever;
  std::map<NodeId, PeerReport> others_;
  uint64_t refusals_ = 0;
};

}  // namespace flotilla::broker
