#include "server/broker/transactions/transaction_calls.h"

#include <chrono>
#include <functional>
#include <optional>
#include <utility>

#include "proto/methods.h"
#include "server/broker/limits.h"
#include "server/broker/messages/describe.h"
#include "server/broker/transactions/describe_transaction.h"
#include "server/broker/transactions/participants.h"
#include "server/broker/transactions/request_checks.h"
#include "server/coordinator/transactions/limits.h"
#include "server/errors/error_codec.h"
#include "server/feature_levels.h"
#include "server/metadata/config_schema.h"

namespace flotilla::broker {
namespace {

// Attempts grow, so that a slow Commit eventually gets enough time.
constexpr CoordinatorService kTransactionService{.client_prefix = "/flotilla.v1.TransactionService/",
                                                 .peer_prefix = "/flotilla.internal.v1.TransactionService/",
                                                 .level = feature::kTransactions.level,
                                                 .feature = "a transaction",
                                                 .attempt_timeout_max = transactions::limits::kTimeoutDefault};

uint32_t LevelOfTransactionCommit(const internal::v1::RawCommitRequest& request) {
  return request.queue().empty() ? 0 : feature::kQueues.level;
}

// An attempt gets two more seconds for each MiB.
Duration ExtraTimeOfCommit(const internal::v1::RawCommitRequest& request) {
  return std::chrono::seconds(2) * static_cast<int64_t>(request.ByteSizeLong() / flotilla::limits::kMiB);
}

template <typename Response>
Response WithTransactionalProducer(std::optional<v1::TransactionalProducer> producer) {
  Response response;
  if (producer) *response.mutable_producer() = *std::move(producer);
  return response;
}

}  // namespace

// --- Routing

template <typename Request>
Result<GroupId> TransactionCalls::GroupFor(const Request& request) const {
  if constexpr (requires { request.participations(); }) {
    const TransactionId first = request.participations().empty() ? TransactionId{} : RequestedTransaction(request.participations(0));
    return registry_.GroupFor(CoordinatorPartitionOf(first));
  } else if constexpr (requires { request.partition(); }) {
    return registry_.GroupFor(request.partition());
  } else {
    if constexpr (requires { request.transaction_id(); }) {
      if (request.transactional_id().empty()) return registry_.GroupFor(CoordinatorPartitionOf(RequestedTransaction(request)));
    }
    return registry_.GroupFor(request.transactional_id());
  }
}

Result<GroupId> TransactionCalls::GroupFor(const internal::v1::RawCommitRequest& request) const {
  if (!request.group().empty()) return registry_.GroupFor(request.group());
  if (!request.queue().empty()) return registry_.GroupFor(request.queue());
  if (!request.transactional_id().empty()) return registry_.GroupFor(request.transactional_id());
  // Any coordinator will do. One on this node saves a hop, and is also what a node chooses when the call is forwarded to it.
  uint32_t chosen = 0;
  for (uint32_t partition = 0; partition < metadata::kCoordinatorPartitions; ++partition) {
    const Result<GroupId> group = registry_.GroupFor(partition);
    const NodeId leader = group.ok() ? member_.leaders.Of(*group).node : NodeId{};
    if (leader == member_.self) return *group;
    if (leader != NodeId{}) chosen = partition;
  }
  return registry_.GroupFor(chosen);
}

template <typename Handle>
CoordinatorRouter::Route<Handle> TransactionCalls::RouteToTable(Handler<Handle> handler, CoordinatorRouter::Route<Handle> route) {
  route.group = [this](const Handle::Request& request) { return GroupFor(request); };
  route.serve = [this, handler](const Handle& call) {
    driver_.WhenReady(call, GroupFor(call.request()), std::bind_front(handler, this, call));
  };
  return route;
}

TransactionCalls::TransactionCalls(const MemberContext& member, const Surroundings& around)
    : member_(member),
      registry_(around.coordinators),
      router_(kTransactionService, member.board, member.metadata, member.time),
      client_(member.executor, router_),
      markers_(member, around.marker_writer, around.groups, [this](TransactionId id) { OnComplete(id); }),
      driver_(member, around.coordinators, markers_),
      commits_(member, driver_, around.commit_writer, around.groups) {
  router_.Register("Commit", RouteToTable(&TransactionCalls::Commit,
                                          {.check = CheckCommitRequest, .wait = ExtraTimeOfCommit, .level = LevelOfTransactionCommit}));
  router_.Register("InitTransactions", RouteToTable(&TransactionCalls::Init, {.check = CheckInitRequest}));
  router_.Register("Begin", RouteToTable(&TransactionCalls::Begin, {.check = CheckBeginRequest}));
  router_.Register("End", RouteToTable(&TransactionCalls::End, {.check = CheckEndRequest}));
  router_.Register("GetTransaction", RouteToTable(&TransactionCalls::Get, {.check = CheckGetRequest}));
  router_.Register("AbortTransaction", RouteToTable(&TransactionCalls::Abort, {.check = CheckAbortRequest}));
  router_.RegisterLocal<ListTransactionsCall>("ListTransactions", std::bind_front(&TransactionCalls::List, this));
  router_.RegisterInternal("ListOwnTransactions", RouteToTable(&TransactionCalls::ListOwn));
  router_.RegisterInternal("Enlist", RouteToTable(&TransactionCalls::Enlist));
  router_.RegisterInternal("ReportOpenTransactions", RouteToTable(&TransactionCalls::Report));
}

void TransactionCalls::Tick() {
  driver_.Tick();
  markers_.Tick();
  for (const PendingCall call : waiting_begins_.Due(member_.time.now())) RetryBegin(call);
  router_.Tick();
}

// --- Transactions of several calls

void TransactionCalls::Init(const InitTransactionsCall& call, Coordinator& coordinator) { InitWith(call, 0, coordinator); }

void TransactionCalls::InitWith(const InitTransactionsCall& call, uint64_t unused_producer_id, Coordinator& coordinator) {
  const v1::InitTransactionsRequest& request = call.request();
  const Result<int32_t> timeout_ms =
      TransactionTimeoutOf(request, metadata::IntegerOf(metadata::EffectiveSetting(member_.image(), "transaction_timeout_ms_max")));
  if (!timeout_ms.ok()) return call.Fail(timeout_ms.status());
  transactions::TransactionTable& table = coordinator.transactions();
  if (unused_producer_id == 0 && table.NeedsProducerId(request.transactional_id())) {
    const Caller node{.principal = "", .address = "", .deadline = call.caller()->deadline};
    return member_.board.Begin(0, PathOf<v1::InitProducerRequest>(), "", node,
                               std::bind_front(&TransactionCalls::OnProducerId, this, call));
  }
  v1::InitTransactionsRequest resolved = request;
  resolved.set_timeout_ms(*timeout_ms);
  const Result<v1::TransactionalProducer> producer = table.Init(resolved, unused_producer_id, driver_.ClientOf(call), driver_.now());
  if (!producer.ok()) return driver_.Respond(call, coordinator, producer.status());
  driver_.Respond(call, coordinator, WithTransactionalProducer<v1::InitTransactionsResponse>(*producer));
}

void TransactionCalls::OnProducerId(const InitTransactionsCall& call, const Result<std::string>& bytes) {
  const Result<v1::InitProducerResponse> allocated = Decoded<v1::InitProducerResponse>(bytes);
  if (!allocated.ok()) return call.Fail(allocated.status());
  const auto producer_id = static_cast<uint64_t>(allocated->producer_id());
  driver_.WhenReady(call, GroupFor(call.request()), std::bind_front(&TransactionCalls::InitWith, this, call, producer_id));
}

void TransactionCalls::Begin(const BeginCall& call, Coordinator& coordinator) {
  TryBegin(call, registry_.WaitUntil(call, limits::kBeginWaitMax), coordinator);
}

void TransactionCalls::TryBegin(const BeginCall& call, raft::Tick until, Coordinator& coordinator) {
  transactions::TransactionTable& table = coordinator.transactions();
  const Result<v1::TransactionalProducer> producer = table.Begin(call.request(), driver_.ClientOf(call), driver_.now());
  if (producer.ok()) return driver_.Respond(call, coordinator, WithTransactionalProducer<v1::BeginResponse>(*producer));
  const TransactionId previous{static_cast<uint64_t>(call.request().previous_transaction_id())};
  const bool waits = RefusalOf(producer.status()) == Refusal::kConcurrentTransactions &&
                     table.store().awaiting_markers().contains(previous) && until > member_.time.now();
  if (!waits) return driver_.Respond(call, coordinator, producer.status());
  waiting_begins_.Park(call, {.coordinator = coordinator.group(), .subject = std::to_string(previous.value()), .until = until},
                       {.call = call});
}

void TransactionCalls::RetryBegin(PendingCall call) {
  if (waiting_begins_.Find(call) == nullptr) return;
  const auto waiting = waiting_begins_.Unpark(call);
  driver_.WhenReady(call, waiting.coordinator, std::bind_front(&TransactionCalls::TryBegin, this, waiting.call, waiting.until));
}

void TransactionCalls::OnComplete(TransactionId id) {
  const Result<GroupId> coordinator = registry_.GroupFor(CoordinatorPartitionOf(id));
  if (!coordinator.ok()) return;
  for (const PendingCall call : waiting_begins_.On(*coordinator, std::to_string(id.value()))) RetryBegin(call);
}

void TransactionCalls::End(const EndCall& call, Coordinator& coordinator) {
  const v1::EndRequest& request = call.request();
  if (request.commit()) driver_.AbortIfRecovered(coordinator, RequestedTransaction(request));
  transactions::TransactionTable& table = coordinator.transactions();
  if (const Status ended = table.End(request, driver_.now()); !ended.ok()) return driver_.Respond(call, coordinator, ended);
  driver_.Respond(call, coordinator, WithTransactionalProducer<v1::EndResponse>(table.ProducerOf(request.transactional_id())));
}

// --- Calls of participants

void TransactionCalls::Enlist(const EnlistCall& call, Coordinator& coordinator) {
  internal::v1::EnlistResponse response;
  for (const internal::v1::TransactionParticipation& participation : call.request().participations()) {
    const std::optional<transactions::Participant> participant = transactions::DecodeParticipant(participation.participant());
    const Status enlisted = participant ? coordinator.transactions().Enlist(RequestedTransaction(participation), *participant,
                                                                            LastRecoveryOf(member_.image(), *participant))
                                        : Status(Reason::kCorruptMessage, "the participant is neither a partition nor a group");
    internal::v1::EnlistResult& result = *response.add_results();
    if (!enlisted.ok()) *result.mutable_error() = ToError(enlisted);
  }
  driver_.Respond(call, coordinator, response);
}

void TransactionCalls::Report(const ReportCall& call, Coordinator& coordinator) {
  std::vector<std::pair<transactions::Participant, TransactionMarker>> markers;
  for (const internal::v1::TransactionParticipation& participation : call.request().participations()) {
    const TransactionId id = RequestedTransaction(participation);
    const std::optional<transactions::Participant> participant = transactions::DecodeParticipant(participation.participant());
    // Only the transaction's own coordinator can know that it is an orphan.
    const bool own = CoordinatorPartitionOf(id) == CoordinatorPartitionOf(RequestedTransaction(call.request().participations(0)));
    if (!participant || !own || id == TransactionId{}) continue;
    if (const std::optional<TransactionMarker> marker = coordinator.transactions().OnReported(id, *participant, driver_.now())) {
      markers.emplace_back(*participant, *marker);
    }
  }
  driver_.WhenDurable(coordinator, [this, call, missing = std::move(markers)](const Status& written) {
    if (!written.ok()) return call.Fail(written);
    for (const auto& [participant, marker] : missing) markers_.SendOnce(participant, marker);
    call.Respond(internal::v1::ReportOpenTransactionsResponse());
  });
}

// --- Calls of operators

TransactionAudience TransactionCalls::AudienceOf(std::string principal, bool with_participants) const {
  return {.image = member_.image(),
          .principal = std::move(principal),
          .coordinator = member_.self,
          .wall_ms = driver_.now().wall_ms,
          .with_participants = with_participants};
}

void TransactionCalls::Get(const GetTransactionCall& call, Coordinator& coordinator) {
  const v1::GetTransactionRequest& request = call.request();
  const transactions::TransactionTable& table = coordinator.transactions();
  const Result<transactions::Transaction> transaction = table.Lookup(request.transactional_id(), RequestedTransaction(request));
  if (!transaction.ok()) return driver_.Respond(call, coordinator, transaction.status());
  const TransactionAudience audience = AudienceOf(call.principal(), request.with_participants());
  if (!IsTransactionVisible(*transaction, audience)) {
    return driver_.Respond(call, coordinator, transactions::TransactionNotFound(request.transactional_id(), RequestedTransaction(request)));
  }
  auto response = WithTransactionalProducer<v1::GetTransactionResponse>(table.ProducerOf(transaction->row.transactional_id()));
  *response.mutable_transaction() = DescribeTransaction(*transaction, table.store().clock_ms(), audience);
  driver_.Respond(call, coordinator, response);
}

void TransactionCalls::Abort(const AbortTransactionCall& call, Coordinator& coordinator) {
  const v1::AbortTransactionRequest& request = call.request();
  transactions::TransactionTable& table = coordinator.transactions();
  Result<transactions::Transaction> transaction = table.Lookup(request.transactional_id(), RequestedTransaction(request));
  if (transaction.ok() && transaction->id() == TransactionId{}) {
    transaction = transactions::TransactionNotFound(request.transactional_id(), TransactionId{});
  }
  if (!transaction.ok()) return driver_.Respond(call, coordinator, transaction.status());
  if (transaction->committed()) return driver_.Respond(call, coordinator, transactions::TransactionEnded(*transaction));
  if (transaction->open() && !request.validate_only()) {
    table.Abort(transaction->id(), v1::ABORT_REASON_OPERATOR, driver_.now());
    transaction = table.Lookup({}, transaction->id());
  }
  v1::AbortTransactionResponse response;
  *response.mutable_transaction() = DescribeTransaction(*transaction, table.store().clock_ms(), AudienceOf(call.principal(), true));
  driver_.Respond(call, coordinator, response);
}

void TransactionCalls::List(const ListTransactionsCall& call) {
  const v1::ListTransactionsRequest& request = call.request();
  if (const Status valid = CheckListRequest(request); !valid.ok()) return call.Fail(valid);
  if (const Status valid = CheckTransactionPage(request); !valid.ok()) return call.Fail(valid);
  const bool known = registry_.topic() != nullptr && (!request.has_topic() || FindTopic(request.topic(), member_.image()).ok());
  // Either topic may have been created through another node a moment ago.
  known ? ListAll(call, {}) : member_.board.SyncMetadata(std::bind_front(&TransactionCalls::ListAll, this, call));
}

void TransactionCalls::ListAll(const ListTransactionsCall& call, const Status& synced) {
  const v1::ListTransactionsRequest& request = call.request();
  if (!synced.ok()) return call.Fail(synced);
  internal::v1::ListOwnTransactionsRequest own;
  *own.mutable_request() = request;
  own.set_principal(call.principal());
  if (request.has_topic()) {
    const Result<const metadata::Topic*> topic = FindTopic(request.topic(), member_.image());
    if (!topic.ok()) return call.Fail(topic.status());
    *own.mutable_request()->mutable_topic() = RefOf(**topic);
  }
  // A list does not create system/coordinators. Below the feature level the router refuses it.
  if (registry_.topic() == nullptr && member_.image().feature_level() >= feature::kTransactions.level) {
    return call.Respond(v1::ListTransactionsResponse());
  }
  router_.ListAll(call, own, metadata::kCoordinatorPartitions, [call](std::vector<v1::ListTransactionsResponse> pages) {
    return MergeTransactionPages(std::move(pages), call.request());
  });
}

void TransactionCalls::ListOwn(const ListOwnCall& call, Coordinator& coordinator) {
  const internal::v1::ListOwnTransactionsRequest& request = call.request();
  const Result<v1::ListTransactionsResponse> page = ListTransactionsOf(
      coordinator.transactions(), request.request(), AudienceOf(request.principal(), request.request().with_participants()));
  page.ok() ? driver_.Respond(call, coordinator, *page) : call.Fail(page.status());
}

}  // namespace flotilla::broker
