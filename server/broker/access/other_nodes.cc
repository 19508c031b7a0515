#include "server/broker/access/other_nodes.h"

#include <chrono>
#include <memory>
#include <utility>

namespace flotilla::broker {
namespace {

constexpr std::string_view kForwardCall = "/flotilla.internal.v1.ForwardService/ForwardCall";
constexpr std::chrono::milliseconds kPatience{1000};

struct Round {
  std::function<void(const std::vector<std::string>&)> then;
  size_t open = 1;  // pending calls, plus one until all are sent
  std::vector<std::string> responses = {};

  void Close() {
    if (--open == 0) then(responses);
  }
  void Hear(const Result<std::string>& answer) {
    internal::v1::ForwardCallResponse response;
    if (answer.ok() && response.ParseFromString(*answer) && !response.has_error()) responses.push_back(response.response());
    Close();
  }
};

}  // namespace

void CallOtherNodes(const MemberContext& member, std::string_view method, const google::protobuf::MessageLite& request,
                    std::function<void(const std::vector<std::string>&)> then) {
  const auto round = std::make_shared<Round>(Round{.then = std::move(then)});
  internal::v1::ForwardCallRequest call;
  call.mutable_context()->set_origin_node_id(member.self.value());
  call.mutable_context()->set_timeout_ms(kPatience.count());
  call.set_method(std::string(method));
  call.set_request(request.SerializeAsString());
  for (const metadata::Node* node : member.image().LivingNodes()) {
    if (node->id == member.self) continue;
    ++round->open;
    call.mutable_context()->set_target_node_id(node->id.value());
    member.network.Call(node->description.peer_address, kForwardCall, call.SerializeAsString(), kPatience,
                        [round](const Result<std::string>& answer) { round->Hear(answer); });
  }
  round->Close();
}

}  // namespace flotilla::broker
