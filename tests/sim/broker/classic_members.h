// Members of a classic group, as Kafka's consumers behave: they join, sync, send heartbeats and commit. Some die, leave, or commit with a
// generation that has ended. Some are static.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "flotilla/v1/group.pb.h"
#include "tests/sim/broker/producers.h"

namespace flotilla::sim::broker {

// What all members of the group know together.
struct ClassicFacts {
  struct Ownership {
    int32_t generation = 0;  // 0: no heartbeat has succeeded since the faults stopped
    std::set<int32_t> partitions;
  };

  int32_t newest_generation = 0;
  // A process is named by its instance id, or else by its member id.
  std::map<std::pair<int32_t, int32_t>, std::string> owners;  // by generation and partition
  std::map<int32_t, int64_t> committed_in;                    // by partition: the newest generation with an acknowledged commit
  std::map<uint64_t, Ownership> running;                      // by client
  bool converged = false;
};

class ClassicConsumer final : public Client {
 public:
  ClassicConsumer(World& world, ClassicFacts& facts) : Client(world), facts_(facts) {}
  void Start() override;
  std::string Waiting() const override;

 private:
  // At any machine. The response is empty unless the outcome is OK.
  template <typename Response>
  void Call(const std::string& method, const google::protobuf::Message& request,
            std::function<void(const CallOutcome&, const Response&)> then);
  void Soon(std::function<void()> work);
  template <typename Request>
  Request Identified() const;

  void CreateTopic();
  // Continues as a new process.
  void Restart();
  void Join();
  void OnJoined(const v1::JoinClassicResponse& joined);
  void Sync(const v1::JoinClassicResponse& joined);
  void OnAssigned(const std::string& assignment);
  void Heartbeat();
  void NoteStable();
  void Leave();
  // Reacts to an error as a Kafka client does. `retry` repeats the call.
  void OnError(const CallOutcome& outcome, std::function<void()> retry);

  void Commit();
  void CheckCommittedOffsets();

  ClassicFacts& facts_;
  std::string instance_;
  std::string member_;
  uint64_t incarnation_ = 0;
  bool admitted_ = false;  // the coordinator has accepted or reserved the member id
  int32_t generation_ = 0;
  std::set<int32_t> partitions_;
};

}  // namespace flotilla::sim::broker
