#include "server/broker/access/other_nodes.h"

#include <chrono>
#include <memory>
#include <utility>

#include "flotilla/v1/cluster.pb.h"
#include "proto/methods.h"

namespace flotilla::broker {
namespace {

constexpr std::chrono::milliseconds kTimeout{1000};

struct Round {
  std::function<void(const std::vector<std::string>&)> then;
  size_t open = 1;  // pending calls, plus one until all are sent
  std::vector<std::string> responses = {};

  void Close() {
    if (--open == 0) then(responses);
  }
  void Add(const NodeResponse& response) {
    if (response.bytes.ok()) responses.push_back(*response.bytes);
    Close();
  }
};

}  // namespace

void CallOtherNodes(const MemberContext& member, std::string_view method, const google::protobuf::MessageLite& request,
                    std::function<void(const std::vector<std::string>&)> then) {
  const auto round = std::make_shared<Round>(Round{.then = std::move(then)});
  const NodeCall call{.method = method, .request = request.SerializeAsString(), .timeout = kTimeout};
  for (const metadata::Node* node : member.image().LivingNodes()) {
    if (node->id == member.self) continue;
    ++round->open;
    member.board.CallNode(*node, call, [round](const NodeResponse& response) { round->Add(response); });
  }
  round->Close();
}

void RespondWhenSpread(const MemberContext& member, PendingCall call, LogIndex version, const std::string& response) {
  v1::GetMetadataRequest has_it;
  has_it.set_nodes_only(true);
  has_it.set_min_version(static_cast<int64_t>(version.value()));
  CallOtherNodes(member, PathOf<v1::GetMetadataRequest>(), has_it,
                 [call, version, response](const auto&) { call.RespondBytes(response, version); });
}

}  // namespace flotilla::broker
