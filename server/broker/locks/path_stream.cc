#include "server/broker/locks/path_stream.h"

#include <utility>

#include "server/coordinator/locks/checks.h"

namespace flotilla::broker {
namespace {

class KeepAliveStream final : public PathStream {
 public:
  using PathStream::PathStream;

  Status Start(const std::string& request) override {
    FLOTILLA_RETURN_IF_ERROR(ParseRequest(request, &renewal_));
    FLOTILLA_RETURN_IF_ERROR(locks::Check(renewal_));
    Renew();
    return {};
  }
  void Hear(const std::string& request) override {
    v1::KeepAliveRequest next = renewal_;
    if (next.MergeFromString(request) && next.path() == renewal_.path() && next.session() == renewal_.session()) return Renew();
    End(Status(Reason::kInvalidArgument, "a stream renews one session; repeat its first request, or send an empty one")
            .With("field", "session"));
  }

 private:
  void Renew() {
    Ask<v1::KeepAliveStreamResponse>(path_methods::kKeepAlive, renewal_, [this](const auto& renewed) { Send(renewed); });
  }
  void GoOn() override {}

  v1::KeepAliveRequest renewal_;  // has the fields of KeepAliveStreamRequest
};

class LeaderStream final : public PathStream {
 public:
  using PathStream::PathStream;

  Status Start(const std::string& request) override {
    v1::ObserveLeaderRequest observe;
    FLOTILLA_RETURN_IF_ERROR(ParseRequest(request, &observe));
    FLOTILLA_RETURN_IF_ERROR(locks::CheckPath("name", observe.name()));
    question_.set_name(observe.name());
    GoOn();
    return {};
  }

 private:
  void GoOn() override {
    Ask<v1::ObserveLeaderResponse>(path_methods::kReadLeader, question_, std::bind_front(&LeaderStream::OnLeader, this));
  }
  void OnSilence() override { heartbeat_due_ = true; }
  void OnLeader(v1::ObserveLeaderResponse response) {
    const bool same = question_.has_known_token() && question_.known_token() == response.leader().token();
    if (same && !heartbeat_due_) return GoOn();
    if (same) response.mutable_heartbeat()->set_time_ms(roll_.time.clock().WallMillis());
    heartbeat_due_ = false;
    question_.set_known_token(response.leader().token());
    Send(response);
  }

  internal::v1::ReadLeaderRequest question_;
  bool heartbeat_due_ = false;
};

}  // namespace

PathStream::PathStream(Roll& roll, ByteSink& sink, std::string principal)
    : roll_(roll),
      heartbeat_(roll.options.heartbeat),
      number_(roll.next_number++),
      sink_(sink),
      principal_(std::move(principal)),
      sent_at_(roll.time.now()) {
  roll_.open.emplace(number_, this);
}

void PathStream::Send(const google::protobuf::MessageLite& message) {
  CHECK(!writing_);
  if (ended_) return;
  writing_ = true;
  sent_at_ = roll_.time.now();
  sink_.OnEvent(message.SerializeAsString());
}

void PathStream::Ready() {
  if (std::exchange(writing_, false) && !ended_) GoOn();
}

void PathStream::Tick() {
  if (ended_) return;
  const raft::Tick silent = roll_.time.now() - sent_at_;
  if (!writing_ && silent >= roll_.time.Ticks(heartbeat_)) return OnSilence();
  const raft::Tick stall = roll_.time.Ticks(roll_.options.stall);
  if (!writing_ || silent < stall) return;
  const std::string limit_ms = std::to_string(roll_.time.Millis(stall));
  End(Refuse(Refusal::kSlowConsumer, "the stream was not read for " + limit_ms + " ms; open it again").With("limit_ms", limit_ms));
}

void PathStream::End(const Status& status) {
  if (std::exchange(ended_, true)) return;
  sink_.OnEnd(IsUnanswered(status) ? Status(Reason::kNoLeader, "this node cannot reach the coordinator; ask another one") : status);
}

std::unique_ptr<PathStream> NewKeepAliveStream(PathStream::Roll& roll, ByteSink& sink, const std::string& principal) {
  return std::make_unique<KeepAliveStream>(roll, sink, principal);
}

std::unique_ptr<PathStream> NewLeaderStream(PathStream::Roll& roll, ByteSink& sink) { return std::make_unique<LeaderStream>(roll, sink); }

Status ParseRequest(const std::string& bytes, google::protobuf::MessageLite* request) {
  if (request->ParseFromString(bytes)) return {};
  return Status(Reason::kCorruptMessage, "the request does not decode as " + request->GetTypeName());
}

}  // namespace flotilla::broker
