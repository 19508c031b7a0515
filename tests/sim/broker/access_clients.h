// Three simulated clients: an administrator that enables access control during faults and then keeps changing grants, an unauthenticated
// caller that tries every machine, and a user whose unauthorized change gets past the first node.
#pragma once

#include <cstdint>
#include <limits>
#include <map>
#include <string>

#include "tests/sim/broker/producers.h"
#include "tests/sim/recurring.h"

namespace flotilla::sim::broker {

class AccessClients final : public Client {
 public:
  explicit AccessClients(World& world) : Client(world), recurring_(world.events(), world.parts(), world.Fork(), random_) {}
  void Start() override;
  void Stop() override;

 private:
  void Administer();
  template <typename Request>
  void Ask(const std::string& method, Request request);
  void OnOutcome(const std::string& method, const CallOutcome& outcome);
  void CallUnauthenticated(Machine& machine);
  void CallUnauthorized(Machine& machine);

  Recurring recurring_;
  uint64_t step_ = 0;                                            // changes that were acknowledged
  int64_t step_began_ms_ = std::numeric_limits<int64_t>::max();  // by the clock that is furthest behind
  bool asking_ = false;
  // The incarnation from which a machine must reject unauthenticated callers. Earlier ones may not have seen the change.
  std::map<NodeId, uint64_t> closed_from_;
};

}  // namespace flotilla::sim::broker
