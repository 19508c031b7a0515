#include "client/gateway/kafka/share/share_session.h"

#include <algorithm>
#include <utility>

namespace flotilla::gateway::kafka {
namespace {

enum class AcknowledgeType : int8_t { kGap = 0, kAccept = 1, kRelease = 2, kReject = 3, kRenew = 4 };

bool HasType(const wire::AcknowledgementBatch& batch, AcknowledgeType type) {
  return std::ranges::count(batch.acknowledge_types, static_cast<int8_t>(type)) != 0;
}

bool IsWellFormed(const wire::AcknowledgementBatch& batch, int64_t previous_offset, bool may_renew) {
  const auto last_type = static_cast<int8_t>(may_renew ? AcknowledgeType::kRenew : AcknowledgeType::kReject);
  const std::vector<int8_t>& types = batch.acknowledge_types;
  if (batch.first_offset <= previous_offset || batch.last_offset < batch.first_offset || batch.last_offset == INT64_MAX) return false;
  return (types.size() == 1 || std::cmp_equal(types.size(), batch.last_offset - batch.first_offset + 1)) &&
         std::ranges::all_of(types, [last_type](int8_t type) { return type >= 0 && type <= last_type; });
}

void FillOutcome(AcknowledgeType type, const std::string& receipt, const ShareConfigs& configs, v1::Outcome& outcome) {
  outcome.set_receipt(receipt);
  switch (type) {
    case AcknowledgeType::kAccept: outcome.set_kind(v1::OUTCOME_KIND_DONE); break;
    case AcknowledgeType::kRelease:
      // RELEASE would not count the delivery, so the record could come again for ever.
      outcome.set_kind(v1::OUTCOME_KIND_RETRY);
      outcome.set_error("released by a share consumer");
      if (!configs.has_retry_backoff) outcome.set_delay_ms(0);
      break;
    case AcknowledgeType::kRenew:
      outcome.set_kind(v1::OUTCOME_KIND_EXTEND);
      outcome.set_lease_ms(configs.lock_duration_ms);
      break;
    // Every acquired offset has a record. Kafka would archive one that the client takes for a gap.
    case AcknowledgeType::kGap:
    case AcknowledgeType::kReject: outcome.set_kind(v1::OUTCOME_KIND_REJECT); break;
  }
}

MonotonicTime KeptUntil(const ShareConfigs& configs, MonotonicTime now) {
  return now + 2 * std::chrono::milliseconds(configs.lock_duration_ms) + CallOptions().timeout;
}

}  // namespace

wire::ErrorCode ShareSession::Translate(const SharePartition& partition, const std::vector<wire::AcknowledgementBatch>& batches,
                                        bool may_renew, std::vector<Acknowledgement>& out, Outcomes& outcomes) const {
  int64_t previous_offset = -1;
  for (const wire::AcknowledgementBatch& batch : batches) {
    if (!IsWellFormed(batch, std::exchange(previous_offset, batch.last_offset), may_renew)) return wire::ErrorCode::kInvalidRequest;
  }
  const auto refuse = [&out, &outcomes, before = outcomes.size()] {
    out.resize(static_cast<size_t>(before));
    outcomes.DeleteSubrange(before, outcomes.size() - before);
    return wire::ErrorCode::kInvalidRecordState;
  };
  for (const wire::AcknowledgementBatch& batch : batches) {
    if (!configs.allows_renew && HasType(batch, AcknowledgeType::kRenew)) return refuse();
    const std::vector<int8_t>& types = batch.acknowledge_types;
    const int64_t count = batch.last_offset - batch.first_offset + 1;
    const int64_t gaps = std::ranges::count(types, static_cast<int8_t>(AcknowledgeType::kGap)) * (types.size() == 1 ? count : 1);
    int64_t acquired = 0;
    const auto end = locks.upper_bound({partition, batch.last_offset});
    for (auto lock = locks.lower_bound({partition, batch.first_offset}); lock != end; ++lock) {
      const int64_t offset = lock->first.second;
      const auto type = static_cast<AcknowledgeType>(types[types.size() == 1 ? 0 : static_cast<size_t>(offset - batch.first_offset)]);
      acquired += type == AcknowledgeType::kGap ? 0 : 1;
      out.push_back({.partition = partition, .offset = offset, .renews = type == AcknowledgeType::kRenew});
      FillOutcome(type, lock->second.receipt, configs, *outcomes.Add());
    }
    if (acquired + gaps != count) return refuse();
  }
  return wire::ErrorCode::kNone;
}

void ShareSession::Hold(const SharePartition& partition, int64_t offset, std::string receipt, MonotonicTime now) {
  locks.insert_or_assign({partition, offset}, Lock{.receipt = std::move(receipt), .kept_until = KeptUntil(configs, now)});
}

void ShareSession::Finish(const Acknowledgement& acknowledgement, bool applied, MonotonicTime now) {
  const std::pair position(acknowledgement.partition, acknowledgement.offset);
  if (applied && acknowledgement.renews) locks.at(position).kept_until = KeptUntil(configs, now);
  else locks.erase(position);
}

void ShareSession::ForgetExpired(MonotonicTime now) {
  if (now < next_sweep) return;
  next_sweep = now + std::chrono::seconds(1);
  std::erase_if(locks, [now](const auto& lock) { return lock.second.kept_until <= now; });
}

Task<void> ShareSession::Close(Cluster& cluster, v1::OutcomeKind kind, std::stop_token stop) {
  v1::SettleRequest request;
  request.set_queue(key.group);
  request.set_as_share_group(true);
  for (const auto& [position, lock] : std::exchange(locks, {})) {
    v1::Outcome& outcome = *request.add_outcomes();
    outcome.set_receipt(lock.receipt);
    outcome.set_kind(kind);
  }
  Caller last = caller;
  last.stop = stop;
  memory.ShrinkTo(0);
  state = State::kClosed;
  if (request.outcomes().empty()) co_return;
  v1::SettleResponse response;
  [[maybe_unused]] const client::Error error = co_await cluster.Call(last, request, response);
}

Task<void> EndShareSession(ListenerState& listener, ConnectionState& connection, v1::OutcomeKind kind) {
  constexpr Duration kInUsePoll = std::chrono::milliseconds(10);
  const std::shared_ptr<ShareSession> session = std::exchange(connection.share_session, nullptr);
  if (session == nullptr) co_return;
  listener.shared.share_sessions.Remove(session->key, session);
  EventLoop& loop = listener.services.loop;
  std::stop_source closing;
  const std::stop_token stop = closing.get_token();
  const Timer timeout(loop, loop.Now() + kDrainTimeout, [&closing] { closing.request_stop(); });
  while (!session->TryUse()) {
    if (session->state == ShareSession::State::kClosed || stop.stop_requested()) co_return;
    co_await Sleep(loop, kInUsePoll, stop);
  }
  co_await session->Close(listener.services.cluster, kind, stop);
}

}  // namespace flotilla::gateway::kafka
