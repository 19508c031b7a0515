// Appends the writes of a TransactionService.Commit, on its coordinator's node.
//
//   writer.Prepare(request, [](Result<PreparedWrites> writes) { ... begin a transaction with writes->partitions ... });
//   writer.Append(*std::move(writes), id, caller, [](Result<std::vector<v1::ProduceResponse>> results) { ... decide ... });
//
// Executor only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "flotilla/internal/v1/raw.pb.h"
#include "server/broker/data/commit_split.h"
#include "server/broker/data/produce_session.h"
#include "server/broker/routing/call_board.h"
#include "server/transaction_types.h"
#include "storage/base/random.h"

namespace flotilla::broker {

class CommitWriter {
 public:
  // References outlive this. Large requests are validated and split on `workers`.
  CommitWriter(const AppendLane::Surroundings& around, ProduceTotals& totals, CallBoard& board, raft::Executor& workers, Random random);
  ~CommitWriter();

  // Validates and splits the writes as Produce does, and calls `done` once, perhaps before returning. Syncs the metadata before it reports
  // a missing topic or TRANSACTIONS_DISABLED. The error is that of the first invalid write or item (write, item); INVALID_ARGUMENT for a
  // producer id, a transaction id, or acks other than QUORUM. Append consumes the buffers, so each attempt needs its own Prepare.
  void Prepare(std::shared_ptr<const internal::v1::RawCommitRequest> request, std::function<void(Result<PreparedWrites>)> done);

  // Appends each batch at most once, all partitions in parallel, with the caller's permissions. Calls `done` once, in a later task, by the
  // caller's deadline. OK: all batches are committed to their logs; one response per write. Otherwise the transaction must be aborted. The
  // error (write, item) is one that a retry cannot fix if there is such an error, and else the first.
  void Append(PreparedWrites writes, TransactionId id, const Caller& caller,
              std::function<void(Result<std::vector<v1::ProduceResponse>>)> done);

 private:
  struct Preparation {
    std::shared_ptr<const internal::v1::RawCommitRequest> request;
    std::function<void(Result<PreparedWrites>)> done;
    std::optional<Status> synced = {};  // the result of the metadata sync, after one
  };
  class Appends;
  struct SplitJob;

  void Split(uint64_t number);
  void OnSplit(uint64_t number, Result<PreparedWrites> writes);
  void OnSynced(uint64_t number, const Status& synced);
  void OnAppended(uint64_t number);

  const AppendLane::Surroundings around_;
  ProduceTotals& totals_;
  CallBoard& board_;
  raft::Executor& workers_;
  Random random_;
  const std::unique_ptr<ProduceSplitter> splitter_;  // for small requests
  uint64_t next_number_ = 1;
  std::map<uint64_t, Preparation> preparations_;
  std::map<uint64_t, std::unique_ptr<Appends>> appends_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace flotilla::broker
