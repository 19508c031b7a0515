// A share session: its partitions, and the receipts of the records that its member has acquired.
//
// It ends with the connection that opened it. franz-go sends its acknowledgements on another connection, perhaps of another thread, so a
// request takes the session for its exclusive use.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "client/gateway/kafka/context.h"
#include "client/gateway/kafka/share/share_configs.h"
#include "client/gateway/kafka/wire/share_messages.h"
#include "client/gateway/net/memory_budget.h"
#include "flotilla/v1/queue.pb.h"

namespace flotilla::gateway::kafka {

struct SharePartition {
  wire::Uuid topic = {};
  int32_t index = 0;
  auto operator<=>(const SharePartition&) const = default;
};

using Outcomes = google::protobuf::RepeatedPtrField<v1::Outcome>;

struct Acknowledgement {
  SharePartition partition;
  int64_t offset = 0;
  bool renews = false;
};

struct ShareSession {
  struct Lock {
    std::string receipt;
    // The receipt is forgotten then. That is well after the lease, which a new coordinator restarts.
    MonotonicTime kept_until;
  };

  enum class State : uint8_t { kIdle, kInUse, kClosed };

  // Any thread. All other members need a successful call, until `state` is kIdle again.
  bool TryUse() {
    State idle = State::kIdle;
    return state.compare_exchange_strong(idle, State::kInUse);
  }
  // Appends the acknowledgements of one partition, all or none, and an outcome for each. INVALID_REQUEST, INVALID_RECORD_STATE. Pure.
  wire::ErrorCode Translate(const SharePartition& partition, const std::vector<wire::AcknowledgementBatch>& batches, bool may_renew,
                            std::vector<Acknowledgement>& out, Outcomes& outcomes) const;
  void Hold(const SharePartition& partition, int64_t offset, std::string receipt, MonotonicTime now);
  // After the coordinator's result for it. No lock has ended since Translate.
  void Finish(const Acknowledgement& acknowledgement, bool applied, MonotonicTime now);
  void ForgetExpired(MonotonicTime now);
  // Gives up all records: `kind` is RELEASE or EXPIRE. After an error they wait for their leases. `cluster` outlives the task.
  Task<void> Close(Cluster& cluster, v1::OutcomeKind kind, std::stop_token stop);

  ShareSessions::Key key;
  std::atomic<State> state = State::kInUse;
  Caller caller;      // of the last request
  int32_t epoch = 0;  // of the next request
  std::set<SharePartition> partitions;
  ShareConfigs configs;  // as of the last Take
  std::map<std::pair<SharePartition, int64_t>, Lock> locks;
  MemoryBudget::Reservation memory;  // for `locks`
  MonotonicTime next_sweep;
};

// Closes the session that the connection has opened, if any. The references outlive the task.
Task<void> EndShareSession(ListenerState& listener, ConnectionState& connection, v1::OutcomeKind kind);

}  // namespace flotilla::gateway::kafka
