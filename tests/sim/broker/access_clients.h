// An administrator who brings permissions into force while the cluster is hurt, and then changes grants without end; a stranger who knocks
// at every machine; and a guest who gets past the first node with a change that it may not make.
#pragma once

#include <cstdint>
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
  void CallUnauthenticated(Machine& machine);
  void CallUnauthorized(Machine& machine);

  Recurring recurring_;
  uint64_t step_ = 0;  // changes that were acknowledged
  bool asking_ = false;
  // From which life on a machine has to refuse strangers. Until then it may not have heard of the change.
  std::map<NodeId, uint64_t> closed_from_;
};

}  // namespace flotilla::sim::broker
