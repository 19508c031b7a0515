// Unary calls by name: each is served where it belongs (here, or where a Raft group is led), passed on by one hop if that is
// another node, and tried again across elections until its deadline.
//
//   board.Register(this, &TopicCalls::Create, {.place = Place::kMetadataLeader});
//   board.Begin(ticket, method, bytes, caller, done);
//
// What was passed on is never passed on again: the first node tries, the second serves or refuses. Executor only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "flotilla/internal/v1/forward.pb.h"
#include "proto/methods.h"
#include "server/broker/client_api.h"
#include "server/broker/peer_network.h"
#include "server/broker/replicas/leader_waits.h"
#include "server/broker/routing/authorizer.h"
#include "server/errors/refusal.h"
#include "server/metadata/metadata_machine.h"

namespace flotilla::broker {

// A request is parsed once on a node. Its bytes are kept for forwarding.
struct ParsedRequest {
  std::unique_ptr<const google::protobuf::Message> message;
  std::string bytes;
};
using SharedRequest = std::shared_ptr<const ParsedRequest>;

template <typename Request>
SharedRequest ShareRequest(const Request& request) {
  return std::make_shared<const ParsedRequest>(ParsedRequest{std::make_unique<const Request>(request), request.SerializeAsString()});
}

// Where a call is served.
enum class Place : uint8_t {
  kHere,
  kMetadataLeader,
  kGroupLeader,  // of the group that the request names
};

// Of a call that is served here: whether it tells of this node's image of the metadata, and of which one.
enum class Look : uint8_t {
  kNone,  // it does not, or its handler sees to it
  // Any, however old. A topic, partition or node that is missing there is looked for once more when the image is surely up to date.
  kCopy,
  // The same, but never of an older one than the node had before it was restarted: what a start found on the disk may be older
  // than what was told, so that the call waits then until the leader of the metadata was heard (Confirm).
  kMonotonic,
};

// A call to one particular node, which serves it as a forwarded call.
struct NodeCall {
  std::string_view method;
  std::string request = {};
  std::string principal = {};  // empty: the node's own call
  std::string client_address = {};
  Duration timeout{};
  // This node waits so much longer than `timeout`, for a response that is sent when the other node's deadline passes.
  Duration grace{};
  // The sender retries after a lost response, so the call may use the shared stream (PeerNetwork::ForwardIdempotent).
  bool retried = false;
};

struct NodeResponse {
  // NO_LEADER: the node was not reached. OUTCOME_UNKNOWN: the response was lost. Otherwise what the handler responded.
  Result<std::string> bytes;
  // The version of the metadata that has the call's changes.
  LogIndex metadata_version = {};
  // With NO_LEADER: another node answers at the address.
  bool replaced = false;
};

class PendingCall;

class CallBoard final : private LeaderWaitSink {
 public:
  struct Surroundings {
    NodeId self;
    raft::Executor& executor;
    const TickClock& time;
    const metadata::MetadataMachine& metadata;
    const LeaderTable& leaders;
    LeaderWaits& waits;
    PeerNetwork& network;
    raft::RaftHost& host;
    const Authorizer& authorizer;
  };
  explicit CallBoard(const Surroundings& around);
  ~CallBoard() override;

  template <typename Request>
  struct Handler {
    // Default: the method that the request's proto file declares for it.
    std::string_view name = {};
    Place place = Place::kHere;
    // Of kGroupLeader.
    std::function<Result<GroupId>(const Request& request)> group = {};
    // Of a method between nodes: it does no harm to do it twice, whatever the request says. Public methods declare that in their protos.
    bool repeatable = false;
    // Of kHere.
    Look look = Look::kNone;
  };
  // Before the first call; defined in call.h. `serve` returns a Reply, or nothing if it always ends the call itself.
  template <typename Service, typename Returned, typename Request>
  void Register(Service* service, Returned (Service::*serve)(PendingCall, const Request&), Handler<Request> handler = {});
  // The same for a function that takes a Call.
  template <typename Handle>
  void RegisterCall(std::function<void(const Handle&)> serve, Handler<typename Handle::Request> handler = {});

  bool Knows(std::string_view method) const { return methods_.contains(method); }
  // `done` once, perhaps before this returns; tickets are the caller's.
  void Begin(uint64_t ticket, std::string_view method, const std::string& request, const Caller& caller, CallDone done);
  // The same without a ticket, for a request of the method's type. `retried`: as in NodeCall.
  void Begin(std::string_view method, SharedRequest request, const Caller& caller, bool retried, CallDone done);
  void Cancel(uint64_t ticket);
  // Sends one call to another node, without retries. Calls `done` once, in a later task.
  void CallNode(const metadata::Node& node, NodeCall call, std::function<void(NodeResponse)> done);
  // From another node: the serialized ForwardCallRequest; answers with a serialized ForwardCallResponse.
  void BeginForwarded(const std::string& request, CallDone done);

  // Calls `then` when everything that was acknowledged before is in this node's image, or with the reason why not.
  void SyncMetadata(std::function<void(const Status&)> then);

  // Once: this node's image has everything that it ever told of.
  void Confirm();
  void OnMetadata();
  void Tick();
  size_t size() const { return calls_.size(); }
  size_t syncs() const { return syncs_.size(); }

 private:
  struct Method {
    std::string name;
    Place place = Place::kHere;
    const google::protobuf::Message* prototype = nullptr;
    std::function<void(uint64_t id, const SharedRequest& request)> serve;
    std::function<Result<GroupId>(const google::protobuf::Message& request)> group;
    std::function<bool(const google::protobuf::Message& request)> repeatable;
    Look look = Look::kNone;
  };
  struct Call {
    const Method* method = nullptr;
    uint64_t ticket = 0;
    SharedRequest request;
    Caller caller;
    CallDone done;
    raft::Tick deadline = raft::kNever;
    bool retried = false;    // as in NodeCall
    bool forwarded = false;  // from another node
    bool synced = false;     // the image was brought up to date for it, or could not be
    Status unsure = {};      // why it could not be
    bool maybe_applied = false;
    uint64_t wait = 0;
    // While a repeatable call waits at another node.
    struct AtLeader {
      GroupId group;
      Leader leader;
      uint64_t deposed_ticks = 0;
    };
    std::optional<AtLeader> at_leader;
    uint64_t attempt = 0;
    // An answer that waits for the image.
    std::string response;
    LogIndex version;
    raft::Tick version_by = raft::kNever;

    // After a lost response. One that its sender retries has a single retry loop: the sender's.
    bool resends() const { return !retried && method->repeatable(*request->message); }
  };
  class Sync;

  friend class PendingCall;
  // Null: it has ended.
  const Call* Find(uint64_t id) const;

  template <typename Request>
  void AddMethod(Handler<Request> handler, std::function<void(uint64_t, const SharedRequest&)> serve);
  uint64_t NewCall(uint64_t ticket, const Method* method, const Caller& caller, CallDone done);
  void ParseAndStep(uint64_t id, std::string bytes);
  void Step(uint64_t id);
  void AwaitConfirmation(uint64_t id);
  void Serve(uint64_t id);
  void LookAgain(uint64_t id);
  void PassOn(uint64_t id, GroupId group, const Leader& leader);
  void OnPassedOn(uint64_t id, uint64_t attempt, NodeResponse response);
  void Refused(uint64_t id, const Status& status);
  void Complete(uint64_t id, std::string response, LogIndex version);
  // The call is there.
  void Finish(uint64_t id, Result<std::string> result);
  void FinishReady(const std::vector<uint64_t>& ready);
  Result<GroupId> GroupFor(const Call& call) const;
  void OnLeaderAwaited(uint64_t id) override;

  const Surroundings around_;
  std::map<std::string, Method, std::less<>> methods_;
  uint64_t next_id_ = 1;
  std::map<uint64_t, Call> calls_;
  std::unordered_map<uint64_t, uint64_t> by_ticket_;
  std::map<uint64_t, std::unique_ptr<Sync>> syncs_;
  uint64_t next_sync_ = 1;
  bool confirmed_ = false;
};

template <typename Request>
void CallBoard::AddMethod(Handler<Request> handler, std::function<void(uint64_t, const SharedRequest&)> serve) {
  const ApiMethod* taking = ApiMethodOf(Request::default_instance());
  CHECK(taking != nullptr || !handler.name.empty()) << Request::default_instance().GetTypeName();
  const std::string name = handler.name.empty() ? PathOf(*taking) : std::string(handler.name);
  const auto group = [typed = std::move(handler.group)](const google::protobuf::Message& request) -> Result<GroupId> {
    return typed ? typed(static_cast<const Request&>(request)) : metadata::kMetadataGroup;
  };
  const auto repeatable = [declared = FindApiMethod(name), always = handler.repeatable](const google::protobuf::Message& request) {
    if (declared != nullptr) return IsIdempotent(*declared, request);
    if constexpr (requires(const Request& typed) { typed.request_id(); }) {
      if (!static_cast<const Request&>(request).request_id().empty()) return true;
    }
    return always;
  };
  methods_.emplace(name, Method{.name = name,
                                .place = handler.place,
                                .prototype = &Request::default_instance(),
                                .serve = std::move(serve),
                                .group = group,
                                .repeatable = repeatable,
                                .look = handler.look});
}

// OUTCOME_UNKNOWN if the response does not decode.
template <typename Response>
Result<Response> Decoded(const Result<std::string>& bytes) {
  if (!bytes.ok()) return bytes.status();
  Response response;
  if (!response.ParseFromString(*bytes)) return Status(Reason::kOutcomeUnknown, "the other node's response does not decode");
  return response;
}

// What to say of something that this node's image does not have, after SyncMetadata ended with `synced`: `missing`, or NO_LEADER
// when nobody could tell how old the image is.
Status MissingOrUnsure(const Status& missing, const Status& synced);

}  // namespace flotilla::broker
