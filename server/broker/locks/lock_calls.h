// CoordinationService: accepts calls on any node, validates them, and forwards them to the coordinator of their path. It wires the parts of
// this folder together; start reading here.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "server/broker/locks/fence_calls.h"
#include "server/broker/locks/key_watches.h"
#include "server/broker/locks/local_copies.h"
#include "server/broker/locks/lock_handler.h"
#include "server/broker/locks/lock_waits.h"
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

class LockCalls final : public CallService {
 public:
  // References outlive this.
  struct Surroundings {
    CoordinatorRegistry& coordinators;
    storage::LogStore& store;
    raft::BlockingExecutor& readers;
    const StreamOptions& streams;
    // Draws a number that nobody can guess. Empty: from `random`, for simulations.
    std::function<uint64_t()> secret_number;
  };
  LockCalls(const MemberContext& member, const Surroundings& around, Random random);

  // See ClientApi::OpenStream.
  std::unique_ptr<ByteStream> OpenStream(std::string_view method, const std::string& request, const Caller& caller, ByteSink& sink);
  void Tick() override;
  // For shutdown: ends streams and waiting calls, so that their clients move to other nodes.
  void EndAll(const Status& why);
  LockCounters counters() const;

 private:
  using ListLocksCall = Call<v1::ListLocksRequest, v1::ListLocksResponse>;
  using ListRootsCall = Call<v1::ListRootsRequest, v1::ListRootsResponse>;

  template <typename Request, typename Response>
  void Register(std::string_view name, std::function<void(const Call<Request, Response>&)> serve) {
    router_.RegisterLocal(name, std::move(serve));
  }
  // Get or Range.
  template <typename Request, typename Response>
  void Read(const Call<Request, Response>& call, std::string_view path, Result<Response> (*rule)(const locks::Store&, const Request&));
  // Put, Delete or Transact.
  template <typename Handle>
  void Write(const Handle& call, const v1::TransactRequest& request);
  void ListLocks(const ListLocksCall& call);
  void ListRoots(const ListRootsCall& call);

  const MemberContext member_;
  const CoordinatorRegistry& coordinators_;
  Random random_;
  CoordinatorRouter router_;
  LockHandler handler_;
  LockWaits waits_;
  FenceCalls fences_;
  LocalCopies copies_;
  LockStream::Registry streams_;
  KeyWatches watches_;
};

}  // namespace flotilla::broker
