#include "server/rpc/guard/intake.h"

#include <chrono>
#include <thread>
#include <utility>

#include "server/rpc/ordered_reactor.h"
#include "server/rpc/socket_reads.h"

namespace flotilla::rpc {
namespace {

// Calls that gRPC has read and not yet dispatched. Above this limit the reading thread is slowed down.
constexpr int kCallsWaitingBeforePause = 4'000;
constexpr auto kCallsWaitingPause = std::chrono::milliseconds(1);
// gRPC creates all calls of one read before it dispatches the first. A call is about 100 bytes, and gRPC would read up to 4 MiB at once.
constexpr int kReadBytesMax = 64 * 1024;

// Whether this thread dispatches calls. gRPC never changes which threads do.
thread_local bool hands_calls_over = false;

void NoteHandOver() {
  hands_calls_over = true;
  ThisThreadsRead().calls = 0;
}

class UnknownCall final : public OrderedServerReactor {
 public:
  UnknownCall(Connections& connections, const grpc::CallbackServerContext& context)
      : connections_(connections), row_(connections.Enter(context.peer())) {
    Finish(grpc::Status(grpc::StatusCode::UNIMPLEMENTED, ""));
  }

 private:
  void WhenCancelled() override { connections_.NoRequest(row_, /*late=*/false); }
  void WhenDone() override {
    Connections::ReceivingEnded(row_, /*whole=*/false);
    Connections::Leave(row_);
    delete this;
  }

  Connections& connections_;
  Connections::Row& row_;
};

}  // namespace

class Intake::Context final : public grpc::CallbackServerContext {
 public:
  explicit Context(Intake& intake) : intake_(intake) {}
  ~Context() override { Took(); }

  bool HasExpired() const { return deadline() <= std::chrono::system_clock::now(); }
  bool ArrivedExpired() const { return deadline() <= arrived_; }

  void Took() {
    if (!std::exchange(taken_, true)) intake_.connections_.calls_waiting()->fetch_sub(1, std::memory_order_relaxed);
  }

 private:
  Intake& intake_;
  const std::chrono::system_clock::time_point arrived_ = std::chrono::system_clock::now();  // the clock of gRPC's deadlines
  bool taken_ = false;
};

void Intake::Guard(Connections& connections, size_t burst_calls_max, grpc::ServerBuilder* builder, grpc::CallbackGenericService* by_name) {
  std::unique_ptr<Intake> intake(new Intake(connections, burst_calls_max, by_name));
  builder->AddChannelArgument(GRPC_ARG_TCP_MAX_READ_CHUNK_SIZE, kReadBytesMax);
  builder->RegisterCallbackGenericService(intake.get());
  builder->SetContextAllocator(std::move(intake));
}

void Intake::Took(grpc::CallbackServerContext* context) {
  NoteHandOver();
  auto& call = static_cast<Context&>(*context);
  if (!call.HasExpired()) call.Took();
}

bool Intake::ExpiredHere(const grpc::CallbackServerContext& context) {
  const auto& call = static_cast<const Context&>(context);
  return call.HasExpired() && !call.ArrivedExpired();
}

void Intake::Arrive() {
  const int waiting = connections_.calls_waiting()->fetch_add(1, std::memory_order_relaxed);
  if (hands_calls_over) {
    CurrentRead& read = ThisThreadsRead();
    if (++read.calls > burst_calls_max_ && read.fd >= 0) {
      read.calls = 0;
      connections_.BreakOff(read.fd);
    }
  } else if (waiting >= kCallsWaitingBeforePause) {
    std::this_thread::sleep_for(kCallsWaitingPause);
  }
}

grpc::CallbackServerContext* Intake::NewCallbackServerContext() {
  Arrive();
  return new Context(*this);
}

grpc::GenericCallbackServerContext* Intake::NewGenericCallbackServerContext() {
  Arrive();
  return nullptr;  // gRPC makes its own
}

// gRPC also passes the contexts that it allocated itself. The cast yields null for those.
void Intake::Release(grpc::CallbackServerContext* context) { delete dynamic_cast<Context*>(context); }

grpc::ServerGenericBidiReactor* Intake::CreateReactor(grpc::GenericCallbackServerContext* context) {
  NoteHandOver();
  connections_.calls_waiting()->fetch_sub(1, std::memory_order_relaxed);
  return by_name_ != nullptr ? by_name_->CreateReactor(context) : (new UnknownCall(connections_, *context))->Made();
}

}  // namespace flotilla::rpc
