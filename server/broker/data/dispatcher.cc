#include "server/broker/data/dispatcher.h"

#include <glog/logging.h>

#include <algorithm>
#include <string>
#include <vector>

#include "server/broker/limits.h"
#include "server/errors/refusal.h"
#include "storage/base/text.h"

namespace flotilla::broker {
namespace {

// An answer that the other node gave in time may be so late: beyond it the node is taken for dead.
constexpr raft::Tick kGraceTicks = 20;
constexpr raft::Tick kLookTicks = 10;

uint64_t NumberOf(const Status& status, std::string_view key) { return ParseNumber<uint64_t>(status.Detail(key).value_or("")).value_or(0); }

// Who leads, as a replica that does not says it; nobody: it hears of nobody.
Leader LeaderIn(const Status& refusal) {
  if (refusal.reason() != Reason::kNotLeader) return {};
  return {.node = NodeId{NumberOf(refusal, "leader_node_id")}, .epoch = Term{NumberOf(refusal, "leader_epoch")}};
}

Status Lost(bool append) {
  return append ? Status(Reason::kOutcomeUnknown, "the connection to the leader broke before it answered; the batch may have been appended")
                : Status(Reason::kNoLeader, "the connection to the leader broke before it answered; try again shortly");
}

FenceGate::Sender SenderOf(const ForwardAppend& append) { return {.producer_id = append.producer.producer_id, .chain = append.link.chain}; }

Status SettingNotApplied(const std::string& name) {
  return Status(Reason::kNoLeader, "the leader has not applied the setting " + name + " yet; retry shortly");
}

uint64_t FetchedBytesOf(const AttemptAnswer& answer) {
  uint64_t bytes = 0;
  if (const auto* read = std::get_if<partition::FetchResult>(&answer.result)) {
    for (const partition::FetchedBatch& batch : read->batches) bytes += batch.records.size();
  }
  return bytes;
}

}  // namespace

std::optional<Term> TermLed(Replicas& replicas, GroupId group) {
  const partition::Partition* partition = replicas.Find(group);
  if (partition == nullptr || !partition->MayServe().ok()) return std::nullopt;
  return partition->status().leadership.term;
}

Status MayWriteMarkers(const partition::Partition& partition) {
  const Status status = partition.MayServe();
  // Only the leader says that its topic is deleted.
  return RefusalOf(status) == Refusal::kTopicNotFound ? Status() : status;
}

Dispatcher::Dispatcher(const Surroundings& around, Random chains)
    : around_(around), next_chain_(chains.Next()), fences_([this](GroupId group) { return TermLed(around_.replicas, group); }) {}

Status CheckAttempt(const Authorizer& authorizer, std::string_view principal, const Attempt& attempt) {
  // Where a log begins and ends is asked for by calls that were checked as a whole.
  if (std::holds_alternative<ForwardLocate>(attempt.operation)) return {};
  if (std::holds_alternative<ForwardMarkers>(attempt.operation)) {
    return principal.empty() ? Status() : Refuse(Refusal::kPermissionDenied, "only a transaction coordinator writes transaction markers");
  }
  const bool appends = std::holds_alternative<ForwardAppend>(attempt.operation);
  return authorizer.CheckTopic(principal, appends ? security::Action::kWrite : security::Action::kRead, attempt.partition.topic);
}

Dispatcher::~Dispatcher() {
  around_.replicas.ForEachOpen([this](GroupId, partition::Partition& partition) {
    partition.Forget(static_cast<partition::ProduceSink&>(*this));
    partition.Forget(static_cast<partition::FetchSink&>(*this));
  });
}

uint64_t Dispatcher::Start(Attempt attempt, uint64_t token, AttemptSink& sink) {
  const uint64_t ticket = next_ticket_++;
  Row& row = rows_[ticket];
  row.sink = &sink;
  row.token = token;
  row.group = attempt.group;
  const auto* append = std::get_if<ForwardAppend>(&attempt.operation);
  row.append = append != nullptr;
  row.repeatable = append == nullptr || append->producer.producer_id != 0 || append->from_coordinator || append->copy.has_value();
  row.markers = std::holds_alternative<ForwardMarkers>(attempt.operation);
  if (row.append) row.begin = around_.time.clock().Now();
  if (attempt.caller != nullptr && !std::holds_alternative<ForwardLocate>(attempt.operation)) {
    if (Status status = CheckAttempt(around_.authorizer, attempt.caller->principal, attempt); !status.ok()) {
      Answer(ticket, {.status = status});
      return ticket;
    }
    row.usage = around_.authorizer.Use(*attempt.caller, attempt.partition.topic);
    if (row.append) row.append_bytes = append->batch.records.size();
    row.of_client = true;
    row.client = around_.rack_traffic.ClientOf(*attempt.caller);
  }
  row.at_follower = attempt.follower != NodeId{};
  partition::Partition* here = around_.replicas.Find(attempt.group);
  if (here != nullptr && (attempt.follower == around_.self || (row.markers ? MayWriteMarkers(*here) : here->MayServe()).ok())) {
    ++counters_.local;
    StartHere(ticket, &row, *here, std::move(attempt));
    return ticket;
  }
  const Leader leader = row.at_follower ? Leader{.node = attempt.follower, .epoch = {}} : around_.leaders.Of(attempt.group);
  if (leader.node.value() != 0 && leader.node != around_.self && !attempt.require_leader) {
    ++counters_.forwarded;
    StartThere(ticket, &row, leader, std::move(attempt));
    return ticket;
  }
  Answer(ticket, {.status = here != nullptr && here->MayServe().reason() != Reason::kNotLeader
                                ? here->MayServe()
                                : Status(Reason::kNoLeader, "the partition has no leader at the moment; try again shortly")});
  return ticket;
}

void Dispatcher::AdmitFenced(uint64_t ticket, partition::Partition& partition, Attempt attempt) {
  const auto& append = std::get<ForwardAppend>(attempt.operation);
  if (!append.fence && fences_.idle()) return AdmitTransactional(ticket, partition, std::move(attempt), {});
  fences_.Admit(attempt.group, append.fence, SenderOf(append), [this, ticket, attempt](FenceGate::Check fence) {
    // A replica that closed meanwhile has had its attempts answered.
    partition::Partition* here = around_.replicas.Find(attempt.group);
    if (here != nullptr) AdmitTransactional(ticket, *here, attempt, std::move(fence));
  });
}

void Dispatcher::AdmitTransactional(uint64_t ticket, partition::Partition& partition, Attempt attempt, FenceGate::Check fence) {
  const auto& append = std::get<ForwardAppend>(attempt.operation);
  // The first node has seen the setting. A retriable error here, before the partition takes the link of a chain, keeps the order.
  if (append.transaction != TransactionId{} && !partition.config().transactions) {
    return Answer(ticket, {.status = SettingNotApplied("transactions")});
  }
  if (append.key_condition && !partition.config().keeps_keys) return Answer(ticket, {.status = SettingNotApplied("cleanup")});
  const TransactionId to_enlist = append.from_coordinator ? TransactionId{} : append.transaction;
  if (to_enlist == TransactionId{} && transaction_gate_.idle()) return AppendHere(ticket, partition, std::move(attempt), std::move(fence));
  transaction_gate_.Admit(attempt.group, to_enlist, SenderOf(append), [this, ticket, attempt, fence](const Status& verdict) {
    if (!verdict.ok()) return Answer(ticket, {.status = verdict});
    partition::Partition* here = around_.replicas.Find(attempt.group);
    if (here != nullptr) AppendHere(ticket, *here, attempt, fence);
  });
}

void Dispatcher::AppendHere(uint64_t ticket, partition::Partition& partition, Attempt attempt, FenceGate::Check fence) {
  auto& append = std::get<ForwardAppend>(attempt.operation);
  const Status taken = partition.Produce({.batch = std::move(append.batch),
                                          .producer = append.producer,
                                          .after = append.after,
                                          .link = append.link,
                                          .acks = append.acks,
                                          .expected_next_offset = append.expected_next_offset,
                                          .key_condition = append.key_condition,
                                          .fence = std::move(fence),
                                          .deadline = attempt.deadline,
                                          .transaction = append.transaction,
                                          .copy = append.copy},
                                         ticket, *this);
  if (!taken.ok()) Answer(ticket, {.status = taken});
}

void Dispatcher::WriteMarkersHere(uint64_t ticket, partition::Partition& partition, const Attempt& attempt) {
  const std::vector<TransactionMarker>& markers = std::get<ForwardMarkers>(attempt.operation).markers;
  for (const TransactionMarker& marker : markers) transaction_gate_.OnMarker(attempt.group, marker.id);
  const Status taken = partition.WriteMarkers(markers, attempt.deadline, ticket, *this);
  if (!taken.ok()) Answer(ticket, {.status = taken});
}

void Dispatcher::StartHere(uint64_t ticket, Row* row, partition::Partition& partition, Attempt attempt) {
  if (const auto* append = std::get_if<ForwardAppend>(&attempt.operation)) {
    // Its enlistment may take longer than the caller waits.
    if (append->transaction != TransactionId{}) row->give_up = attempt.deadline;
    return AdmitFenced(ticket, partition, std::move(attempt));
  }
  if (row->markers) return WriteMarkersHere(ticket, partition, attempt);
  Result<uint64_t> taken = Status(Reason::kInvalidArgument, "nothing to do");
  if (const auto* fetch = std::get_if<ForwardFetch>(&attempt.operation)) {
    // A fetch gives up on the object store before its caller gives up on the fetch, and would blame the leader.
    const raft::Tick margin = std::min(attempt.deadline, around_.time.Ticks(limits::kForwardedFetchMargin));
    taken = partition.Fetch({.start = fetch->start,
                             .min_bytes = fetch->min_bytes,
                             .max_bytes = fetch->max_bytes,
                             .deadline = around_.time.In(fetch->max_wait),
                             .read_since_ms = fetch->read_since_ms,
                             .isolation = fetch->isolation,
                             .store_deadline = attempt.deadline - margin,
                             .follower_ok = fetch->follower_ok},
                            ticket, *this);
  } else {
    const auto& locate = std::get<ForwardLocate>(attempt.operation);
    taken = partition.Locate(locate.position, locate.isolation, ticket, *this);
  }
  if (taken.ok()) {
    // It may have been answered already; then the row only waits to be told.
    row->fetch_ticket = *taken;
  } else {
    Answer(ticket, {.status = taken.status()});
  }
}

void Dispatcher::StartThere(uint64_t ticket, Row* row, const Leader& leader, Attempt attempt) {
  const NodeId node = leader.node;
  row->remote = node;
  row->epoch = leader.epoch;
  ForwardRequest request{.id = ticket,
                         .origin = around_.self,
                         .target = node,
                         .principal = attempt.caller == nullptr ? "" : attempt.caller->principal,
                         .client_address = attempt.caller == nullptr ? "" : attempt.caller->address,
                         .timeout = {},
                         .connect_within = limits::kForwardConnectMax,
                         .topic = attempt.partition.topic,
                         .partition = attempt.partition.partition,
                         .operation = ForwardCancel{}};
  if (attempt.deadline != raft::kNever) {
    request.timeout = std::max(around_.time.Until(attempt.deadline), around_.time.tick());
    row->give_up = attempt.deadline + kGraceTicks;
  } else {
    request.timeout = std::chrono::seconds(30);
    row->give_up = around_.time.In(request.timeout) + kGraceTicks;
  }
  std::visit([&request](auto& operation) { request.operation = std::move(operation); }, attempt.operation);
  around_.network.Forward(node, std::move(request));
}

void Dispatcher::Cancel(uint64_t ticket) {
  const auto found = rows_.find(ticket);
  if (found == rows_.end()) return;
  const Row row = found->second;
  rows_.erase(found);
  CancelAtReplica(ticket, row);
}

void Dispatcher::CancelAtReplica(uint64_t ticket, const Row& row) {
  if (row.append) return;
  if (row.remote.value() == 0) {
    partition::Partition* here = around_.replicas.Find(row.group);
    if (here != nullptr && row.fetch_ticket != 0) here->CancelFetch(row.fetch_ticket);
    return;
  }
  around_.network.Forward(
      row.remote,
      {.id = ticket, .origin = around_.self, .target = row.remote, .timeout = around_.time.tick(), .operation = ForwardCancel{}});
}

// --- Transactions

std::optional<Term> Dispatcher::LeaderTerm(GroupId group) const { return TermLed(around_.replicas, group); }

bool Dispatcher::IsTransactionOpen(GroupId group, TransactionId id) const {
  const partition::Partition* here = around_.replicas.Find(group);
  return here != nullptr && here->IsTransactionOpen(id);
}

void Dispatcher::Enlist(GroupId group, TransactionId id, std::function<void(const Status&)> done) {
  CHECK(transaction_coordinators_ != nullptr);
  transaction_coordinators_->Enlist(id, around_.replicas.KeyOf(group), std::move(done));
}

void Dispatcher::ReportOpenTransactions() {
  std::vector<OpenTransactionReporter::Open> open;
  around_.replicas.ForEachOpen([&open](GroupId group, const partition::Partition& partition) {
    if (partition.transactions().open_count() == 0 || !MayWriteMarkers(partition).ok()) return;
    for (const partition::OpenTransaction& transaction : partition.transactions().Open()) {
      open.push_back({.group = group, .id = transaction.id});
    }
  });
  for (const OpenTransactionReporter::Open& due : reporter_.Due(open)) {
    transaction_coordinators_->ReportOpen(due.id, around_.replicas.KeyOf(due.group));
  }
}

// --- Answers

void Dispatcher::OnProduced(uint64_t ticket, const partition::ProduceResult& result) {
  Answer(ticket, {.status = result.status, .remote = {}, .epoch = {}, .result = result});
}

void Dispatcher::OnFetched(uint64_t ticket, partition::FetchResult result) {
  const Status status = result.status;
  const Term epoch = result.leader_epoch;
  Answer(ticket, {.status = status, .remote = {}, .epoch = epoch, .result = std::move(result)});
}

void Dispatcher::OnForwardAnswer(NodeId from, ForwardAnswer answer) {
  const auto found = rows_.find(answer.id);
  if (found == rows_.end() || found->second.remote != from) return;
  // The leader may be replaying a deletion that was undone long ago. The next attempt goes by this node's metadata.
  const Status status = RefusalOf(answer.status) == Refusal::kTopicNotFound
                            ? Status(Reason::kNoLeader, "the partition's leader reports the topic as deleted; try again shortly")
                            : AsOfLeader(from, answer.status);
  LearnFrom(found->second.group, status, {.node = answer.leader, .epoch = answer.leader_epoch}, from);
  const Term epoch = around_.leaders.Of(found->second.group).epoch;
  Answer(answer.id, {.status = status, .remote = from, .epoch = epoch, .result = std::move(answer.result)});
}

void Dispatcher::OnForwardBroken(NodeId to) {
  std::vector<uint64_t> lost;
  for (const auto& [ticket, row] : rows_) {
    if (row.remote == to) lost.push_back(ticket);
  }
  std::sort(lost.begin(), lost.end());
  counters_.broken += lost.size();
  for (const uint64_t ticket : lost) Answer(ticket, {.status = Lost(rows_.at(ticket).append)});
}

void Dispatcher::OnReplicaClosing(GroupId group) {
  fences_.Forget(group);
  transaction_gate_.Forget(group);
  partition::Partition* here = around_.replicas.Find(group);
  if (here == nullptr) return;
  here->Forget(static_cast<partition::ProduceSink&>(*this));
  here->Forget(static_cast<partition::FetchSink&>(*this));
  std::vector<uint64_t> closed;
  for (const auto& [ticket, row] : rows_) {
    if (row.remote.value() == 0 && row.group == group) closed.push_back(ticket);
  }
  std::sort(closed.begin(), closed.end());
  for (const uint64_t ticket : closed) Answer(ticket, {.status = Lost(rows_.at(ticket).append)});
}

void Dispatcher::Tick() {
  if (std::exchange(leaders_seen_, around_.leaders.sequence()) != around_.leaders.sequence()) {
    look_at_ = std::min(look_at_, around_.time.now() + limits::kDeposedLeaderTicks);
  }
  if (around_.time.now() < look_at_) return;
  look_at_ = around_.time.now() + kLookTicks;
  std::vector<uint64_t> late;
  for (const auto& [ticket, row] : rows_) {
    if (row.give_up <= around_.time.now() || LedElsewhere(row)) late.push_back(ticket);
  }
  std::sort(late.begin(), late.end());
  for (const uint64_t ticket : late) {
    const Row row = rows_.at(ticket);
    Answer(ticket, {.status = Lost(row.append)});
    CancelAtReplica(ticket, row);  // or the retries pile up at a slow leader
  }
  if (transaction_coordinators_ != nullptr) ReportOpenTransactions();
}

bool Dispatcher::LedElsewhere(const Row& row) const {
  if (row.at_follower) return false;
  return row.remote.value() != 0 && row.repeatable && around_.leaders.IsDeposed(row.group, {.node = row.remote, .epoch = row.epoch});
}

void Dispatcher::LearnFrom(GroupId group, const Status& status, const Leader& hint, NodeId from) {
  if (hint.node.value() != 0) around_.leaders.Learn(group, hint);
  if (status.reason() != Reason::kNotLeader) return;
  // It does not lead; who said so is forgotten. Unless our own replica hears it lead at this moment: then it said so of an earlier term,
  // or is about to begin, and our replica would not tell us once more who leads.
  const Leader known = around_.leaders.Of(group);
  const partition::Partition* here = around_.replicas.Find(group);
  if (known.node == from && (here == nullptr || known != LeaderIn(here->MayServe()))) around_.leaders.Lost(group, known.epoch);
}

void Dispatcher::Answer(uint64_t ticket, AttemptAnswer answer) {
  if (answer.remote.value() == 0 && answer.status.reason() == Reason::kNotLeader) {
    const auto found = rows_.find(ticket);
    const Leader leader = LeaderIn(answer.status);
    if (found != rows_.end() && leader.node.value() != 0 && leader.node != around_.self) around_.leaders.Learn(found->second.group, leader);
  }
  answers_.emplace_back(ticket, std::move(answer));
  if (std::exchange(flush_posted_, true)) return;
  around_.executor.Post([this] { Flush(); });
}

void Dispatcher::Flush() {
  flush_posted_ = false;
  std::deque<std::pair<uint64_t, AttemptAnswer>> answers = std::exchange(answers_, {});
  for (auto& [ticket, answer] : answers) {
    const auto found = rows_.find(ticket);
    if (found == rows_.end()) continue;
    const Row row = found->second;
    rows_.erase(found);
    if (row.append && answer.status.ok()) {
      const Duration took = around_.time.clock().Now() - row.begin;
      (row.remote.value() == 0 ? stage_times_.replicate : stage_times_.forward).Add(took);
    }
    if (answer.status.ok()) {
      const uint64_t fetched_bytes = FetchedBytesOf(answer);
      around_.rack_traffic.CountAttempt(row.remote, row.append_bytes, row.of_client ? fetched_bytes : 0, row.client);
      if (row.usage != nullptr) row.usage->written_bytes += row.append_bytes;
      if (row.usage != nullptr) row.usage->read_bytes += fetched_bytes;
    }
    if (row.markers) answer.result = std::monostate();
    row.sink->OnAttempt(row.token, std::move(answer));
  }
}

}  // namespace flotilla::broker
