// Checks the disks in runs with volume faults.
//
//   the last copy of a record stays    a protected record is on some attached volume, in a replica or set aside
//   one cluster is born                no machine joins or founds a second cluster
//
// A record is protected once a node that has it has known for a second that it is committed, or knew that at an orderly stop. Only a
// volume fault ends the protection, and only if it leaves no such node.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <utility>

#include "tests/sim/broker/world.h"

namespace flotilla::sim::broker {

class VolumeAuditor {
 public:
  // `world` outlives it.
  explicit VolumeAuditor(World& world) : world_(world) {}
  void Start();
  void Audit();
  // Gives a machine that is down another volume, whose content is that of the time `as_of`.
  void Attach(Machine& machine, const Volume& volume, Time as_of);
  void AllowCluster(const std::string& cluster_id) { foreign_cluster_ = cluster_id; }

  // Whether a second leader has written another entry at a committed index. That takes a majority that has lost data.
  bool diverged() const { return diverged_; }
  // A protected record that no leader has in its topic. Empty: there is none.
  std::string MissingAtLeaders() const;

 private:
  struct Batch {
    std::string partition;  // its replica's label, which is outdated if an empty replica's group id was reused
    Offset offset;
    uint32_t checksum = 0;
    bool operator<(const Batch& other) const { return std::tie(offset, checksum) < std::tie(other.offset, other.checksum); }
  };
  struct Committed {
    uint32_t checksum = 0;
    Term by_term;  // it was committed in this term or an earlier one
  };
  struct Exemption {
    LogIndex last_index;  // it ends when the log grows
    Time until = 0;
  };
  using Batches = std::set<Batch>;
  using Replica = std::tuple<Uuid, GroupId, ReplicaId>;

  static void AddBatches(const storage::GroupImage& log, LogIndex last, Batches* batches);
  void Poll();
  void Observe(Machine& machine);
  void OnDown(Machine& machine);
  void ForgetCommitsAfter(const Uuid& node, Time time);
  // The replicas that have moved away by now: their leader's confirmation may still be in flight.
  void ExemptWhatMayBeConfirmed();
  // All batches on attached volumes, or only those that are protected there.
  Batches OnVolumes(bool only_protected) const;
  LogIndex ProtectedIndex(const Uuid& node, const storage::GroupState& log, Time known_by) const;

  World& world_;
  Batches protected_;
  std::map<Replica, std::map<Time, LogIndex>> commits_;          // the commit index in memory, whenever it has advanced
  std::map<std::pair<GroupId, LogIndex>, Committed> committed_;  // the entry that was committed first
  std::map<uint32_t, Uuid> topics_;                              // by an entry's checksum: the topic in which it was committed first
  std::string cluster_;
  std::string foreign_cluster_;
  std::map<Replica, Exemption> may_be_confirmed_;
  bool diverged_ = false;
};

}  // namespace flotilla::sim::broker
