// A client of CoordinationService.
#pragma once

#include <functional>
#include <string>
#include <utility>

#include "flotilla/v1/coordination.pb.h"
#include "tests/sim/broker/producers.h"

namespace flotilla::sim::broker {

class LockClient : public Client {
 public:
  using Client::Client;

 protected:
  static constexpr Time kCallTimeout = 3 * kSecond;
  // The first part of all paths: the name of the consumer group, so that both have one coordinator.
  static constexpr char kRoot[] = "/workers";

  static bool Is(const CallOutcome& outcome, v1::ErrorReason reason) { return outcome.error && outcome.error->reason() == reason; }

  // At any machine. The response is empty unless the outcome is OK.
  template <typename Response>
  void Call(const std::string& method, const google::protobuf::Message& request,
            std::function<void(const CallOutcome&, const Response&)> then) {
    world_.connections().Call(place_, AnyMachine(), "/flotilla.v1.CoordinationService/" + method, request.SerializeAsString(), kCallTimeout,
                              [this, method, then = std::move(then)](const CallOutcome& outcome) {
                                Response response;
                                response.ParseFromString(outcome.response);
                                world_.Tell(place_, method, ": ", outcome.ToString());
                                then(outcome, response);
                              });
  }
  void Soon(std::function<void()> work) { world_.events().After(About(100 * kMillisecond), std::move(work)); }
};

}  // namespace flotilla::sim::broker
