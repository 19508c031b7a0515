// The handle by which a handler reads and ends a unary call. Copies are cheap, and may outlive the call. Executor only.
//
//   void Heartbeat(const Call<v1::HeartbeatRequest, v1::HeartbeatResponse>& call, Coordinator& coordinator) {
//     if (const Status valid = Check(call.request()); !valid.ok()) return call.Fail(valid);
//     coordinator.WhenWritten(call.Responder(v1::HeartbeatResponse()));
//   }
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

#include "server/broker/routing/call_board.h"

namespace flotilla::broker {

// What does not depend on the method. Handles are ordered by the arrival of their calls. Ending a call a second time has no effect.
class PendingCall {
 public:
  // Stands for no call, and is cancelled().
  PendingCall() = default;
  PendingCall(CallBoard& board, uint64_t id) : board_(&board), id_(id) {}

  // Null once it is cancelled().
  const Caller* caller() const { return cancelled() ? nullptr : &board_->Find(id_)->caller; }
  // The client has cancelled the call, its deadline has passed, or it has ended.
  bool cancelled() const { return board_ == nullptr || board_->Find(id_) == nullptr; }
  // Once it is cancelled(), a user without any grant.
  std::string principal() const;
  // The principal's user, for responses and records. Permissions go by the principal.
  std::string user() const;
  raft::Tick deadline() const { return cancelled() ? 0 : board_->Find(id_)->deadline; }
  // It came from another node.
  bool forwarded() const { return !cancelled() && board_->Find(id_)->forwarded; }
  // Unique on its board, so it can serve as a token.
  uint64_t id() const { return id_; }

  void Fail(const Status& error) const {
    if (!cancelled()) board_->Refused(id_, error);
  }
  // The response is sent once this node has `version` of the metadata.
  void RespondBytes(Result<std::string> bytes, LogIndex version = {}) const {
    if (!bytes.ok()) return Fail(bytes.status());
    if (!cancelled()) board_->Complete(id_, *std::move(bytes), version);
  }
  void RespondWith(const google::protobuf::MessageLite& response) const { RespondBytes(response.SerializeAsString()); }
  // For a change of the metadata: also sets the response's `metadata_version`.
  template <typename Response>
  void RespondAfter(LogIndex version, Response response) const {
    response.set_metadata_version(static_cast<decltype(response.metadata_version())>(version.value()));
    RespondBytes(response.SerializeAsString(), version);
  }
  // Returns a callback for a write or a leadership check. It ends the call with `bytes` if that has succeeded, and else with its error.
  std::function<void(const Status&)> BytesResponder(Result<std::string> bytes) const {
    return [call = *this, result = std::move(bytes)](const Status& safe) mutable {
      safe.ok() ? call.RespondBytes(std::move(result)) : call.Fail(safe);
    };
  }

  explicit operator bool() const { return board_ != nullptr; }
  friend bool operator<(const PendingCall& a, const PendingCall& b) { return a.id_ < b.id_; }
  friend bool operator==(const PendingCall& a, const PendingCall& b) { return a.id_ == b.id_; }

 private:
  CallBoard* board_ = nullptr;
  uint64_t id_ = 0;
};

template <typename Response>
Result<std::string> Encoded(const Result<Response>& response) {
  if (!response.ok()) return response.status();
  return response->SerializeAsString();
}

template <typename RequestMessage, typename ResponseMessage>
class Call : public PendingCall {
 public:
  using Request = RequestMessage;
  using Response = ResponseMessage;

  // `parsed` holds a Request.
  Call(CallBoard& board, uint64_t id, SharedRequest parsed) : PendingCall(board, id), parsed_(std::move(parsed)) {}

  // These stay valid after the call has ended.
  const Request& request() const { return static_cast<const Request&>(*parsed_->message); }
  std::shared_ptr<const Request> shared_request() const { return {parsed_, &request()}; }
  const SharedRequest& parsed() const { return parsed_; }

  void Respond(const Result<Response>& response) const { RespondBytes(Encoded(response)); }
  std::function<void(const Status&)> Responder(const Result<Response>& response) const { return BytesResponder(Encoded(response)); }

 private:
  SharedRequest parsed_;
};

// What a handler returns: its response, its error, or kDeferred if it ends the call later.
template <typename Response>
using Reply = std::optional<Result<Response>>;
inline constexpr std::nullopt_t kDeferred = std::nullopt;

template <typename Service, typename Returned, typename Request>
void CallBoard::Register(Service* service, Returned (Service::*serve)(PendingCall, const Request&), Handler<Request> handler) {
  AddMethod(std::move(handler), [this, service, serve](uint64_t id, const SharedRequest& parsed) {
    const PendingCall call(*this, id);
    const auto& request = static_cast<const Request&>(*parsed->message);
    if constexpr (std::is_void_v<Returned>) {
      (service->*serve)(call, request);
    } else if (const Returned reply = (service->*serve)(call, request)) {
      call.RespondBytes(Encoded(*reply));
    }
  });
}

template <typename Handle>
void CallBoard::RegisterCall(std::function<void(const Handle&)> serve, Handler<typename Handle::Request> handler) {
  AddMethod(std::move(handler),
            [this, typed = std::move(serve)](uint64_t id, const SharedRequest& request) { typed(Handle(*this, id, request)); });
}

}  // namespace flotilla::broker
