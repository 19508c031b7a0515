#include "server/broker/transactions/transaction_calls.h"

#include <chrono>
#include <functional>
#include <optional>
#include <utility>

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
                                                 .attempt_timeout_max = transactions::limits::kTimeoutDefault,
                                                 .resends_within_attempt = false};

bool IsRepeatableCommit(const internal::v1::RawCommitRequest& request) {
  return !request.group().empty() || !request.queue().empty() || !request.transactional_id().empty();
}

uint32_t LevelOfTransactionCommit(const internal::v1::RawCommitRequest& request) {
  return request.queue().empty() ? 0 : feature::kQueues.level;
}

// An attempt gets two more seconds for each MiB.
Duration ExtraTimeOfCommit(const internal::v1::RawCommitRequest& request) {
  return std::chrono::seconds(2) * static_cast<int64_t>(request.ByteSizeLong() / flotilla::limits::kMiB);
}

bool IsRepeatableInit(const v1::InitTransactionsRequest& request) {
  return !request.request_id().empty() || request.producer_id() != 0 || request.has_expected_epoch() || request.expected_absent();
}

bool IsRepeatableAbort(const v1::AbortTransactionRequest& request) { return request.transaction_id() != 0 || request.validate_only(); }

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

Result<GroupId> TransactionCalls::GroupForCommit(const internal::v1::RawCommitRequest& request) const {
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

template <typename Request>
CoordinatorRouter::Route<Request> TransactionCalls::RouteTo(Handler<Request> handler, CoordinatorRouter::Route<Request> route) {
  route.group = [this](const Request& request) { return GroupFor(request); };
  route.serve = [this, handler](uint64_t call, const Request& request) {
    driver_.WhenReady(call, GroupFor(request), std::bind_front(handler, this, call, request));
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
  using CommitRequest = internal::v1::RawCommitRequest;
  router_.Register<CommitRequest>(
      "Commit", {.group = [this](const CommitRequest& request) { return GroupForCommit(request); },
                 .serve = [this](uint64_t call, const CommitRequest& request) { commits_.Commit(call, GroupForCommit(request), request); },
                 .check = CheckCommitRequest,
                 .repeatable = IsRepeatableCommit,
                 .wait = ExtraTimeOfCommit,
                 .level = LevelOfTransactionCommit});
  router_.Register("InitTransactions", RouteTo<v1::InitTransactionsRequest>(&TransactionCalls::Init,
                                                                            {.check = CheckInitRequest, .repeatable = IsRepeatableInit}));
  router_.Register("Begin", RouteTo<v1::BeginRequest>(&TransactionCalls::Begin, {.check = CheckBeginRequest}));
  router_.Register("End", RouteTo<v1::EndRequest>(&TransactionCalls::End, {.check = CheckEndRequest}));
  router_.Register("GetTransaction", RouteTo<v1::GetTransactionRequest>(&TransactionCalls::Get, {.check = CheckGetRequest}));
  router_.Register("AbortTransaction", RouteTo<v1::AbortTransactionRequest>(&TransactionCalls::Abort,
                                                                            {.check = CheckAbortRequest, .repeatable = IsRepeatableAbort}));
  member_.board.Register<v1::ListTransactionsRequest>("/flotilla.v1.TransactionService/ListTransactions",
                                                      {.serve = std::bind_front(&TransactionCalls::List, this)});
  router_.RegisterInternal("ListOwnTransactions", RouteTo<internal::v1::ListOwnTransactionsRequest>(&TransactionCalls::ListOwn));
  router_.RegisterInternal("Enlist", RouteTo<internal::v1::EnlistRequest>(&TransactionCalls::Enlist));
  router_.RegisterInternal("ReportOpenTransactions", RouteTo<internal::v1::ReportOpenTransactionsRequest>(&TransactionCalls::Report));
}

void TransactionCalls::Tick() {
  driver_.Tick();
  markers_.Tick();
  std::vector<WaitingBegin> expired;
  for (auto at = waiting_begins_.begin(); at != waiting_begins_.end();) {
    const auto current = at++;
    if (current->second.until <= member_.time.now()) expired.push_back(std::move(waiting_begins_.extract(current).mapped()));
  }
  for (const WaitingBegin& begin : expired) RetryBegin(begin);
  router_.Tick();
}

// --- Transactions of several calls

void TransactionCalls::Init(uint64_t call, const v1::InitTransactionsRequest& request, Coordinator& coordinator) {
  InitWith(call, request, 0, coordinator);
}

void TransactionCalls::InitWith(uint64_t call, const v1::InitTransactionsRequest& request, uint64_t unused_producer_id,
                                Coordinator& coordinator) {
  const Result<int32_t> timeout_ms =
      TransactionTimeoutOf(request, metadata::IntegerOf(metadata::EffectiveSetting(member_.image(), "transaction_timeout_ms_max")));
  if (!timeout_ms.ok()) return member_.board.Fail(call, timeout_ms.status());
  transactions::TransactionTable& table = coordinator.transactions();
  if (unused_producer_id == 0 && table.NeedsProducerId(request.transactional_id())) {
    const Caller node{.principal = "", .address = "", .deadline = member_.board.CallerOf(call)->deadline};
    return member_.board.Begin(0, "/flotilla.v1.ProduceService/InitProducer", "", node,
                               std::bind_front(&TransactionCalls::OnProducerId, this, call, request));
  }
  v1::InitTransactionsRequest resolved = request;
  resolved.set_timeout_ms(*timeout_ms);
  const Result<v1::TransactionalProducer> producer = table.Init(resolved, unused_producer_id, driver_.ClientOf(call), driver_.now());
  if (!producer.ok()) return driver_.Refuse(call, coordinator, producer.status());
  driver_.Respond(call, coordinator, WithTransactionalProducer<v1::InitTransactionsResponse>(*producer));
}

void TransactionCalls::OnProducerId(uint64_t call, const v1::InitTransactionsRequest& request, const Result<std::string>& bytes) {
  const Result<v1::InitProducerResponse> allocated = Decoded<v1::InitProducerResponse>(bytes);
  if (!allocated.ok()) return member_.board.Fail(call, allocated.status());
  const auto producer_id = static_cast<uint64_t>(allocated->producer_id());
  driver_.WhenReady(call, GroupFor(request), std::bind_front(&TransactionCalls::InitWith, this, call, request, producer_id));
}

void TransactionCalls::Begin(uint64_t call, const v1::BeginRequest& request, Coordinator& coordinator) {
  TryBegin({.call = call, .request = request, .until = registry_.WaitUntil(call, limits::kBeginWaitMax)}, coordinator);
}

void TransactionCalls::TryBegin(const WaitingBegin& begin, Coordinator& coordinator) {
  transactions::TransactionTable& table = coordinator.transactions();
  const Result<v1::TransactionalProducer> producer = table.Begin(begin.request, driver_.ClientOf(begin.call), driver_.now());
  if (producer.ok()) return driver_.Respond(begin.call, coordinator, WithTransactionalProducer<v1::BeginResponse>(*producer));
  const TransactionId previous{static_cast<uint64_t>(begin.request.previous_transaction_id())};
  const bool waits = RefusalOf(producer.status()) == Refusal::kConcurrentTransactions &&
                     table.store().awaiting_markers().contains(previous) && begin.until > member_.time.now();
  if (!waits) return driver_.Refuse(begin.call, coordinator, producer.status());
  waiting_begins_.emplace(previous, begin);
}

void TransactionCalls::RetryBegin(const WaitingBegin& begin) {
  driver_.WhenReady(begin.call, GroupFor(begin.request), std::bind_front(&TransactionCalls::TryBegin, this, begin));
}

void TransactionCalls::OnComplete(TransactionId id) {
  for (size_t count = waiting_begins_.count(id); count > 0; --count) RetryBegin(waiting_begins_.extract(id).mapped());
}

void TransactionCalls::End(uint64_t call, const v1::EndRequest& request, Coordinator& coordinator) {
  if (request.commit()) driver_.AbortIfRecovered(coordinator, RequestedTransaction(request));
  transactions::TransactionTable& table = coordinator.transactions();
  if (const Status ended = table.End(request, driver_.now()); !ended.ok()) return driver_.Refuse(call, coordinator, ended);
  driver_.Respond(call, coordinator, WithTransactionalProducer<v1::EndResponse>(table.ProducerOf(request.transactional_id())));
}

// --- Calls of participants

void TransactionCalls::Enlist(uint64_t call, const internal::v1::EnlistRequest& request, Coordinator& coordinator) {
  internal::v1::EnlistResponse response;
  for (const internal::v1::TransactionParticipation& participation : request.participations()) {
    const std::optional<transactions::Participant> participant = transactions::DecodeParticipant(participation.participant());
    const Status enlisted = participant ? coordinator.transactions().Enlist(RequestedTransaction(participation), *participant,
                                                                            LastRecoveryOf(member_.image(), *participant))
                                        : Status(Reason::kCorruptMessage, "the participant is neither a partition nor a group");
    internal::v1::EnlistResult& result = *response.add_results();
    if (!enlisted.ok()) *result.mutable_error() = ToError(enlisted);
  }
  driver_.Respond(call, coordinator, response);
}

void TransactionCalls::Report(uint64_t call, const internal::v1::ReportOpenTransactionsRequest& request, Coordinator& coordinator) {
  std::vector<std::pair<transactions::Participant, TransactionMarker>> markers;
  for (const internal::v1::TransactionParticipation& participation : request.participations()) {
    const TransactionId id = RequestedTransaction(participation);
    const std::optional<transactions::Participant> participant = transactions::DecodeParticipant(participation.participant());
    // Only the transaction's own coordinator can know that it is an orphan.
    const bool own = CoordinatorPartitionOf(id) == CoordinatorPartitionOf(RequestedTransaction(request.participations(0)));
    if (!participant || !own || id == TransactionId{}) continue;
    if (const std::optional<TransactionMarker> marker = coordinator.transactions().OnReported(id, *participant, driver_.now())) {
      markers.emplace_back(*participant, *marker);
    }
  }
  driver_.WhenDurable(coordinator, [this, call, missing = std::move(markers)](const Status& written) {
    if (!written.ok()) return member_.board.Fail(call, written);
    for (const auto& [participant, marker] : missing) markers_.SendOnce(participant, marker);
    member_.board.Answer(call, internal::v1::ReportOpenTransactionsResponse());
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

void TransactionCalls::Get(uint64_t call, const v1::GetTransactionRequest& request, Coordinator& coordinator) {
  const transactions::TransactionTable& table = coordinator.transactions();
  const Result<transactions::Transaction> transaction = table.Lookup(request.transactional_id(), RequestedTransaction(request));
  if (!transaction.ok()) return driver_.Refuse(call, coordinator, transaction.status());
  const TransactionAudience audience = AudienceOf(member_.board.PrincipalOf(call), request.with_participants());
  if (!IsTransactionVisible(*transaction, audience)) {
    return driver_.Refuse(call, coordinator, transactions::TransactionNotFound(request.transactional_id(), RequestedTransaction(request)));
  }
  auto response = WithTransactionalProducer<v1::GetTransactionResponse>(table.ProducerOf(transaction->row.transactional_id()));
  *response.mutable_transaction() = DescribeTransaction(*transaction, table.store().clock_ms(), audience);
  driver_.Respond(call, coordinator, response);
}

void TransactionCalls::Abort(uint64_t call, const v1::AbortTransactionRequest& request, Coordinator& coordinator) {
  transactions::TransactionTable& table = coordinator.transactions();
  Result<transactions::Transaction> transaction = table.Lookup(request.transactional_id(), RequestedTransaction(request));
  if (transaction.ok() && transaction->id() == TransactionId{}) {
    transaction = transactions::TransactionNotFound(request.transactional_id(), TransactionId{});
  }
  if (!transaction.ok()) return driver_.Refuse(call, coordinator, transaction.status());
  if (transaction->committed()) return driver_.Refuse(call, coordinator, transactions::TransactionEnded(*transaction));
  if (transaction->open() && !request.validate_only()) {
    table.Abort(transaction->id(), v1::ABORT_REASON_OPERATOR, driver_.now());
    transaction = table.Lookup({}, transaction->id());
  }
  v1::AbortTransactionResponse response;
  *response.mutable_transaction() =
      DescribeTransaction(*transaction, table.store().clock_ms(), AudienceOf(member_.board.PrincipalOf(call), true));
  driver_.Respond(call, coordinator, response);
}

void TransactionCalls::List(uint64_t call, const v1::ListTransactionsRequest& request) {
  if (const Status valid = CheckListRequest(request); !valid.ok()) return member_.board.Fail(call, valid);
  if (const Status valid = CheckTransactionPage(request); !valid.ok()) return member_.board.Fail(call, valid);
  const bool known = registry_.topic() != nullptr && (!request.has_topic() || FindTopic(request.topic(), member_.image()).ok());
  // Either topic may have been created through another node a moment ago.
  known ? ListAll(call, request, {}) : member_.board.SyncMetadata(std::bind_front(&TransactionCalls::ListAll, this, call, request));
}

void TransactionCalls::ListAll(uint64_t call, const v1::ListTransactionsRequest& request, const Status& synced) {
  if (!synced.ok()) return member_.board.Fail(call, synced);
  internal::v1::ListOwnTransactionsRequest own;
  *own.mutable_request() = request;
  own.set_principal(member_.board.PrincipalOf(call));
  if (request.has_topic()) {
    const Result<const metadata::Topic*> topic = FindTopic(request.topic(), member_.image());
    if (!topic.ok()) return member_.board.Fail(call, topic.status());
    *own.mutable_request()->mutable_topic() = RefOf(**topic);
  }
  // A list does not create system/coordinators. Below the feature level the router refuses it.
  if (registry_.topic() == nullptr && member_.image().feature_level() >= feature::kTransactions.level) {
    return member_.board.Answer(call, v1::ListTransactionsResponse());
  }
  listings_.emplace(call, Listing{.request = request, .missing = metadata::kCoordinatorPartitions});
  for (uint32_t partition = 0; partition < metadata::kCoordinatorPartitions; ++partition) {
    own.set_partition(partition);
    router_.Send(call, own, std::bind_front(&TransactionCalls::OnListed, this, call));
  }
}

void TransactionCalls::ListOwn(uint64_t call, const internal::v1::ListOwnTransactionsRequest& request, Coordinator& coordinator) {
  const Result<v1::ListTransactionsResponse> page = ListTransactionsOf(
      coordinator.transactions(), request.request(), AudienceOf(request.principal(), request.request().with_participants()));
  page.ok() ? driver_.Respond(call, coordinator, *page) : member_.board.Fail(call, page.status());
}

void TransactionCalls::OnListed(uint64_t call, const Result<std::string>& bytes) {
  Listing& listing = listings_.at(call);
  if (Result<v1::ListTransactionsResponse> page = Decoded<v1::ListTransactionsResponse>(bytes); page.ok()) {
    listing.pages.push_back(*std::move(page));
  } else {
    listing.failure = page.status();
  }
  if (--listing.missing != 0) return;
  Listing complete = std::move(listings_.extract(call).mapped());
  if (!complete.failure.ok()) return member_.board.Fail(call, complete.failure);
  const Result<v1::ListTransactionsResponse> merged = MergeTransactionPages(std::move(complete.pages), complete.request);
  merged.ok() ? member_.board.Answer(call, *merged) : member_.board.Fail(call, merged.status());
}

}  // namespace flotilla::broker
