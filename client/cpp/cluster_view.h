// What the client knows of the cluster: which nodes there are, how many partitions a topic has, who leads them. From metadata
// answers and from hints; may be old, which costs a hop and no more. Any thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "client/cpp/error.h"
#include "storage/base/clock.h"
#include "storage/base/mutex.h"

namespace flotilla::v1 {
class GetMetadataResponse;
class LeaderHint;
}  // namespace flotilla::v1

namespace flotilla::client {

// The verdict of the failure detector, from best to worst.
enum class NodeState : uint8_t {
  kLive,
  kIsolated,  // it answers, and is cut off from the other nodes
  kDown,
};

class ClusterView {
 public:
  // How long a node that failed is asked last.
  static constexpr Duration kAvoidFor = std::chrono::seconds(1);

  // Where any node will do, those in `rack` come first.
  ClusterView(const Clock& clock, std::vector<std::string> bootstrap, std::string rack = {})
      : clock_(clock), bootstrap_(std::move(bootstrap)), rack_(std::move(rack)) {}

  void Learn(const v1::GetMetadataResponse& answer);
  // Ignored when an epoch at least as new is known.
  void Learn(const v1::LeaderHint& hint);
  // The node could not be reached, or lost a call.
  void Avoid(const std::string& address);
  void Reached(const std::string& address);
  // Reached or Avoid, or neither, by how a call ended.
  void NoteOutcome(const std::string& address, const Error& error);
  // A node that is not live is asked last.
  void SetState(const std::string& address, NodeState state);

  // The addresses that nodes advertise, without the bootstrap addresses. They are used only once they are verified.
  std::vector<std::string> Advertised() const;
  // Replaces the addresses that have answered as this cluster.
  void SetVerified(std::vector<std::string> addresses);
  const std::vector<std::string>& bootstrap() const { return bootstrap_; }

  std::optional<int32_t> PartitionCount(std::string_view topic) const;
  void Forget(std::string_view topic);
  // Where to send what is for this partition: its leader, else any node. Empty only when no broker was given.
  std::string AddressFor(std::string_view topic, int32_t partition) const;
  // Where to read the partition: a live replica in `rack`, the leader if that is one. Otherwise as AddressFor.
  std::string ReplicaAddressFor(std::string_view topic, int32_t partition, std::string_view rack) const;
  // Of the node that advertises the address. Empty: it has none, or is not known.
  std::string RackOf(const std::string& address) const;
  // All addresses, those that failed lately last. Begins with another one after each Avoid.
  std::vector<std::string> Addresses() const;

 private:
  struct Leader {
    int32_t node_id = 0;
    int64_t epoch = -1;
    bool sole_replica = false;
  };
  struct Topic {
    std::string id;
    int32_t partition_count = 0;
    std::map<int32_t, Leader> leaders;
    std::map<int32_t, std::vector<int32_t>> voters = {};  // node ids, by partition
  };
  // Null: the node is dead, not verified, avoided, or in a state worse than `worst`.
  const std::string* UsableAddress(int32_t node_id, NodeState worst) const FLOTILLA_REQUIRES(mutex_);
  bool IsInRack(const std::string& address, std::string_view rack) const FLOTILLA_REQUIRES(mutex_);
  bool Avoided(const std::string& address) const FLOTILLA_REQUIRES(mutex_);
  NodeState StateOf(const std::string& address) const FLOTILLA_REQUIRES(mutex_);
  std::vector<std::string> AddressesLocked() const FLOTILLA_REQUIRES(mutex_);

  const Clock& clock_;
  const std::vector<std::string> bootstrap_;
  const std::string rack_;
  mutable Mutex mutex_;
  std::map<int32_t, std::string> nodes_ FLOTILLA_GUARDED_BY(mutex_);      // client addresses
  std::map<std::string, std::string> racks_ FLOTILLA_GUARDED_BY(mutex_);  // by client address
  std::vector<std::string> verified_ FLOTILLA_GUARDED_BY(mutex_);
  std::map<std::string, Topic, std::less<>> topics_ FLOTILLA_GUARDED_BY(mutex_);
  std::map<std::string, MonotonicTime, std::less<>> avoided_until_ FLOTILLA_GUARDED_BY(mutex_);
  std::map<std::string, NodeState> failed_ FLOTILLA_GUARDED_BY(mutex_);
  bool single_node_ FLOTILLA_GUARDED_BY(mutex_) = false;
  size_t first_ FLOTILLA_GUARDED_BY(mutex_) = 0;
};

}  // namespace flotilla::client
