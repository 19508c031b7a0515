// Routes the calls of one service to their coordinator: the leader of a partition of system/coordinators.
//
//   router.Register<HeartbeatCall>("Heartbeat", {.group = ..., .serve = ...});
//
// That registers the method for clients and the method between nodes. The node that a client called checks the feature level, creates
// system/coordinators if it is missing, and sends the request. Both nodes authorize the call (server/security/rules.cc).
//
// An attempt is one call of the CallBoard, which follows elections but resends nothing that may have arrived. The router gives each attempt
// of an idempotent request a timeout, and starts another attempt if no coordinator answered. So a frozen leader delays a call by one
// attempt only. The method's proto declares which requests are idempotent; a method that only nodes call always is. Executor only.
#pragma once

#include <glog/logging.h>

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <typeindex>
#include <utility>
#include <vector>

#include "server/broker/limits.h"
#include "server/broker/routing/call.h"
#include "server/feature_levels.h"

namespace flotilla::broker {

inline constexpr std::string_view kMakeCoordinators = "/flotilla.internal.v1.GroupService/MakeCoordinators";

struct CoordinatorService {
  std::string_view client_prefix;  // "/flotilla.v1.GroupService/"
  std::string_view peer_prefix;    // "/flotilla.internal.v1.GroupService/"
  // The feature level that all calls need beyond that of the coordinators, and the feature's name in the error. 0: none.
  uint32_t level = 0;
  std::string_view feature = {};
  // Of the first attempt, on top of a long poll's wait. It grows up to the maximum, so a slow coordinator eventually gets enough time.
  Duration attempt_timeout = limits::kRepeatAfter;
  Duration attempt_timeout_max = limits::kRepeatAfter;
  Duration backoff = std::chrono::milliseconds(100);
  // No attempt follows a failure this close to the deadline, so the client gets the failure instead of a timeout.
  Duration deadline_margin = limits::kLongPollMargin;
  // A call never ends with an error that says "nothing was applied" after an attempt with an unknown outcome. Otherwise that holds only for
  // NO_LEADER, and for the methods that are not always idempotent.
  bool keeps_unknown_outcome = false;
};

// For Route::level: every request of the method needs the feature.
inline auto Needs(const feature::Feature& needed) {
  return [level = needed.level](const google::protobuf::MessageLite& /*request*/) { return level; };
}

class CoordinatorRouter {
 public:
  using Message = google::protobuf::Message;

  // `Handle` is a Call.
  template <typename Handle>
  struct Route {
    using Request = Handle::Request;
    // The Raft group whose leader serves the request.
    std::function<Result<GroupId>(const Request&)> group = {};
    // Runs on that leader.
    std::function<void(const Handle&)> serve = {};
    // Validates a client's request before it is sent.
    std::function<Status(const Request&)> check = {};
    // Of a long poll: the longest that the coordinator holds the request.
    std::function<Duration(const Request&)> wait = {};
    // The feature level that the request needs beyond the service's. Both nodes check it.
    std::function<uint32_t(const Request&)> level = {};
  };

  // References outlive this.
  CoordinatorRouter(const CoordinatorService& service, CallBoard& board, const metadata::MetadataMachine& metadata, const TickClock& time)
      : service_(service), board_(board), metadata_(metadata), time_(time) {}

  // Before the first call. A request type has one route in a service.
  template <typename Handle>
  void Register(std::string_view name, Route<Handle> route);
  // As Register, without a method for clients.
  template <typename Handle>
  void RegisterInternal(std::string_view name, Route<Handle> route);
  // Registers a method for clients that the called node serves itself.
  template <typename Handle>
  void RegisterLocal(std::string_view name, std::function<void(const Handle&)> serve) {
    board_.RegisterCall<Handle>(std::move(serve), {.name = std::string(service_.client_prefix).append(name)});
  }

  // Validates and sends the request of a pending call, and responds to the call with the result.
  void Forward(PendingCall call, SharedRequest request);
  // Sends a request on behalf of a pending call, within its deadline. No attempt starts after the call has ended. Calls `done` once,
  // perhaps before returning, even if the call has ended.
  void Send(PendingCall call, SharedRequest request, CallDone done);
  // As Send, without a pending call. The coordinator authorizes the request as `principal`; empty: as the node's own.
  void SendWithin(Duration timeout, SharedRequest request, CallDone done, const std::string& principal = {});
  // Sends `own` to the first `partitions` coordinators, and responds with what `merge` makes of their pages. One error fails the call.
  template <typename Handle, typename OwnRequest, typename Merge>
  void ListAll(const Handle& call, OwnRequest own, uint32_t partitions, const Merge& merge);

  // COORDINATORS_MISSING: the cluster's feature level is too low for coordinators.
  Status Supported() const;
  void Tick();

 private:
  struct Method {
    std::string name;
    std::string peer_method;
    const ApiMethod* declared = nullptr;  // null: only nodes call it
    // As in Route.
    std::function<Status(const Message&)> check;
    std::function<Duration(const Message&)> wait;
    std::function<uint32_t(const Message&)> level;

    bool always_idempotent() const { return declared == nullptr || IsAlwaysIdempotent(*declared); }
  };
  struct Pending {
    const Method* method = nullptr;
    SharedRequest request;
    Caller caller;
    PendingCall call;  // may be empty
    CallDone done;
    bool idempotent = true;
    Duration wait{};
    Duration attempt_timeout{};  // of the next attempt
    Status failure = {};         // of the last attempt
  };
  struct Retry {
    raft::Tick at = 0;
    uint64_t number = 0;
  };

  // Routes are found by the request's type, so the cast is safe.
  template <typename Value, typename Request>
  static std::function<Value(const Message&)> Untyped(std::function<Value(const Request&)> typed) {
    if (!typed) return {};
    return [inner = std::move(typed)](const Message& request) { return inner(static_cast<const Request&>(request)); };
  }
  const Method& MethodOf(const Message& request) const;
  bool HasLevel(uint32_t level) const { return metadata_.image()->feature_level() >= level; }
  // Calls `then` after a metadata sync, because the level may just have been raised through another node. UNSUPPORTED names `what`.
  void RecheckLevel(uint32_t level, std::string_view what, std::function<void(const Status&)> then);

  void Begin(PendingCall call, const Caller& caller, SharedRequest parsed, CallDone done);
  void OnLevel(uint64_t number, const Status& level);
  void Attempt(uint64_t number);
  void OnResult(uint64_t number, Result<std::string> result);
  void Finish(uint64_t number, Result<std::string> result);

  const CoordinatorService service_;
  CallBoard& board_;
  const metadata::MetadataMachine& metadata_;
  const TickClock& time_;
  std::map<std::type_index, Method> methods_;  // by request type
  uint64_t next_number_ = 1;
  std::map<uint64_t, Pending> pending_;
  std::vector<Retry> retries_;
};

template <typename Handle>
void CoordinatorRouter::Register(std::string_view name, Route<Handle> route) {
  RegisterInternal(name, std::move(route));
  RegisterLocal<Handle>(name, [this](const Handle& call) { Forward(call, call.parsed()); });
}

template <typename Handle>
void CoordinatorRouter::RegisterInternal(std::string_view name, Route<Handle> route) {
  const auto [entry, added] = methods_.try_emplace(typeid(typename Handle::Request));
  CHECK(added) << name;
  Method& method = entry->second;
  method = {.name = std::string(name),
            .peer_method = std::string(service_.peer_prefix).append(name),
            .declared = FindApiMethod(std::string(service_.client_prefix).append(name)),
            .check = Untyped(route.check),
            .wait = Untyped(route.wait),
            .level = Untyped(route.level)};
  const auto serve = [this, &method, handler = std::move(route.serve)](const Handle& call) {
    const uint32_t needed = method.level ? method.level(call.request()) : 0;
    if (HasLevel(needed)) return handler(call);
    RecheckLevel(needed, method.name, [&handler, call](const Status& level) { level.ok() ? handler(call) : call.Fail(level); });
  };
  board_.RegisterCall<Handle>(serve, {.name = method.peer_method, .place = Place::kGroupLeader, .group = std::move(route.group)});
}

template <typename Handle, typename OwnRequest, typename Merge>
void CoordinatorRouter::ListAll(const Handle& call, OwnRequest own, uint32_t partitions, const Merge& merge) {
  using Page = Handle::Response;
  const auto pages = std::make_shared<std::vector<Page>>();
  const auto on_page = [call, pages, partitions, merge](const Result<std::string>& bytes) {
    Result<Page> page = Decoded<Page>(bytes);
    if (!page.ok()) return call.Fail(page.status());
    pages->push_back(*std::move(page));
    if (pages->size() == partitions) call.Respond(merge(std::move(*pages)));
  };
  for (uint32_t partition = 0; partition < partitions; ++partition) {
    own.set_partition(partition);
    Send(call, ShareRequest(own), on_page);
  }
}

}  // namespace flotilla::broker
