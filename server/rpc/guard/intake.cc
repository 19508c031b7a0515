#include "server/rpc/guard/intake.h"

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <memory>
#include <new>
#include <thread>
#include <type_traits>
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

// A call's context, and what the intake knows about the call. gRPC's class is final, so the context is this one's first member.
class Call {
 public:
  using Context = grpc::GenericCallbackServerContext;

  explicit Call(std::atomic<int>& waiting) : waiting_(&waiting) { new (storage_.data()) Context(); }
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;
  ~Call() {
    StopWaiting();
    std::destroy_at(context());
  }

  static Call& Of(const grpc::CallbackServerContext& context) {
    static_assert(std::is_standard_layout_v<Call> && offsetof(Call, storage_) == 0);
    return *std::launder(reinterpret_cast<Call*>(const_cast<Context*>(static_cast<const Context*>(&context))));
  }
  Context* context() { return std::launder(reinterpret_cast<Context*>(storage_.data())); }

  bool HasExpired() { return context()->deadline() <= std::chrono::system_clock::now(); }
  bool ArrivedExpired() { return context()->deadline() <= arrived_; }

  void StopWaiting() {
    if (waiting_ != nullptr) std::exchange(waiting_, nullptr)->fetch_sub(1, std::memory_order_relaxed);
  }

 private:
  alignas(Context) std::array<std::byte, sizeof(Context)> storage_;
  std::atomic<int>* waiting_;  // the calls that wait, while this is one of them
  const std::chrono::system_clock::time_point arrived_ = std::chrono::system_clock::now();  // the clock of gRPC's deadlines
};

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

void Intake::Guard(Connections& connections, size_t burst_calls_max, grpc::ServerBuilder* builder, Handler handler) {
  std::unique_ptr<Intake> intake(new Intake(connections, burst_calls_max, std::move(handler)));
  builder->AddChannelArgument(GRPC_ARG_TCP_MAX_READ_CHUNK_SIZE, kReadBytesMax);
  builder->RegisterCallbackGenericService(intake.get());
  builder->SetContextAllocator(std::move(intake));
}

bool Intake::ExpiredHere(const grpc::CallbackServerContext& context) {
  Call& call = Call::Of(context);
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

grpc::GenericCallbackServerContext* Intake::NewGenericCallbackServerContext() {
  Arrive();
  return (new Call(*connections_.calls_waiting()))->context();
}

void Intake::Release(grpc::CallbackServerContext* context) { delete &Call::Of(*context); }

grpc::ServerGenericBidiReactor* Intake::CreateReactor(grpc::GenericCallbackServerContext* context) {
  hands_calls_over = true;
  ThisThreadsRead().calls = 0;
  // An expired call counts as waiting until it is destroyed: gRPC cancels such calls more slowly than it reads them, and each holds about
  // 30 KiB until then.
  if (Call& call = Call::Of(*context); !call.HasExpired()) call.StopWaiting();
  grpc::ServerGenericBidiReactor* const reactor = handler_(context);
  return reactor != nullptr ? reactor : (new UnknownCall(connections_, *context))->Made();
}

}  // namespace flotilla::rpc
