#include "server/broker/locks/lock_stream.h"

#include <utility>

#include "server/broker/routing/retry.h"
#include "server/coordinator/locks/checks.h"
#include "server/errors/refusal.h"

namespace flotilla::broker {
namespace {

class KeepAliveStream final : public LockStream {
 public:
  using LockStream::LockStream;

  Status Start(const std::string& request) override {
    FLOTILLA_RETURN_IF_ERROR(ParseRequest(request, &renewal_));
    FLOTILLA_RETURN_IF_ERROR(locks::Check(renewal_));
    Renew();
    return {};
  }
  void Hear(const std::string& request) override {
    v1::KeepAliveRequest next = renewal_;
    if (next.MergeFromString(request) && next.path() == renewal_.path() && next.session() == renewal_.session()) return Renew();
    End(WrongField("session", "a stream renews one session; repeat its first request, or send an empty one"));
  }

 private:
  void Renew() {
    Ask<v1::KeepAliveStreamResponse>(renewal_, [this](const auto& renewed) { Send(renewed); });
  }
  void Continue() override {}

  v1::KeepAliveRequest renewal_;  // has the fields of KeepAliveStreamRequest
};

class LeaderStream final : public LockStream {
 public:
  using LockStream::LockStream;

  Status Start(const std::string& request) override {
    v1::ObserveLeaderRequest observe;
    FLOTILLA_RETURN_IF_ERROR(ParseRequest(request, &observe));
    FLOTILLA_RETURN_IF_ERROR(locks::CheckPath("name", observe.name()));
    request_.set_name(observe.name());
    Continue();
    return {};
  }

 private:
  void Continue() override { Ask<v1::ObserveLeaderResponse>(request_, std::bind_front(&LeaderStream::OnLeader, this)); }
  void OnSilence() override { heartbeat_due_ = true; }
  void OnLeader(v1::ObserveLeaderResponse response) {
    const bool same = request_.has_known_token() && request_.known_token() == response.leader().token();
    if (same && !heartbeat_due_) return Continue();
    if (same) response.mutable_heartbeat()->set_time_ms(registry_.time.clock().WallMillis());
    heartbeat_due_ = false;
    request_.set_known_token(response.leader().token());
    Send(response);
  }

  internal::v1::ReadLeaderRequest request_;
  bool heartbeat_due_ = false;
};

}  // namespace

LockStream::LockStream(Registry& registry, ByteSink& sink, std::string principal)
    : registry_(registry),
      heartbeat_(registry.options.heartbeat),
      number_(registry.next_number++),
      sink_(sink),
      principal_(std::move(principal)),
      sent_at_(registry.time.now()) {
  registry_.open.emplace(number_, this);
}

void LockStream::Send(const google::protobuf::MessageLite& message) {
  CHECK(!writing_);
  if (ended_) return;
  writing_ = true;
  sent_at_ = registry_.time.now();
  sink_.OnEvent(message.SerializeAsString());
}

void LockStream::Ready() {
  if (std::exchange(writing_, false) && !ended_) Continue();
}

void LockStream::Tick() {
  if (ended_) return;
  const raft::Tick silent = registry_.time.now() - sent_at_;
  if (!writing_ && silent >= registry_.time.Ticks(heartbeat_)) return OnSilence();
  const raft::Tick stall = registry_.time.Ticks(registry_.options.stall);
  if (!writing_ || silent < stall) return;
  const std::string limit_ms = std::to_string(registry_.time.Millis(stall));
  End(Refuse(Refusal::kSlowConsumer, "the stream was not read for " + limit_ms + " ms; open it again").With("limit_ms", limit_ms));
}

void LockStream::End(const Status& status) {
  if (std::exchange(ended_, true)) return;
  sink_.OnEnd(IsUnanswered(status) ? Status(Reason::kNoLeader, "this node cannot reach the coordinator; retry on another node") : status);
}

std::unique_ptr<LockStream> NewKeepAliveStream(LockStream::Registry& registry, ByteSink& sink, const std::string& principal) {
  return std::make_unique<KeepAliveStream>(registry, sink, principal);
}

std::unique_ptr<LockStream> NewLeaderStream(LockStream::Registry& registry, ByteSink& sink) {
  return std::make_unique<LeaderStream>(registry, sink);
}

Status ParseRequest(const std::string& bytes, google::protobuf::MessageLite* request) {
  if (request->ParseFromString(bytes)) return {};
  return Status(Reason::kCorruptMessage, "the request does not decode as " + request->GetTypeName());
}

}  // namespace flotilla::broker
