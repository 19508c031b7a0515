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
  template <typename Request>
  void Register(std::string_view method, std::function<void(uint64_t, const Request&)> serve);
  // Get or Range.
  template <typename Request, typename Response>
  void Read(uint64_t call, const Request& request, std::string_view path, Result<Response> (*rule)(const locks::Store&, const Request&));
  // Put, Delete or Transact.
  template <typename Response>
  void Write(uint64_t call, const v1::TransactRequest& request);
  void ListLocks(uint64_t call, const v1::ListLocksRequest& request);
  void ListRoots(uint64_t call, const v1::ListRootsRequest& request);
  // Sends `own` to the first `partitions` coordinators, and responds with the first page of their merged responses.
  template <typename Response, typename OwnRequest>
  void ListAll(uint64_t call, OwnRequest own, uint32_t partitions);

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
