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
#include <string>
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
  const Caller* caller() const { return board_ == nullptr ? nullptr : board_->CallerOf(id_); }
  // The client has cancelled the call, its deadline has passed, or it has ended.
  bool cancelled() const { return caller() == nullptr; }
  // Once it is cancelled(), a user without any grant.
  std::string principal() const { return board_->PrincipalOf(id_); }
  raft::Tick deadline() const { return board_->DeadlineOf(id_); }

  void Fail(const Status& error) const { board_->Fail(id_, error); }
  // For a response that is serialized already.
  void RespondBytes(Result<std::string> bytes) const { bytes.ok() ? board_->AnswerBytes(id_, *std::move(bytes)) : Fail(bytes.status()); }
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

}  // namespace flotilla::broker
