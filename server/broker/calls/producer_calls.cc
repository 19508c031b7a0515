#include "server/broker/calls/producer_calls.h"

#include <string>
#include <string_view>
#include <utility>

#include "server/broker/limits.h"
#include "server/broker/messages/describe.h"
#include "server/errors/refusal.h"

namespace flotilla::broker {
namespace {

constexpr std::string_view kDecideProducer = "/flotilla.internal.v1.MembershipService/DecideProducer";
constexpr std::string_view kReserveProducerIds = "/flotilla.internal.v1.MembershipService/ReserveProducerIds";

Status CheckNumbers(const v1::InitProducerRequest& request) {
  if (request.producer_id() < 0 || request.producer_epoch() < 0) {
    return WrongField(request.producer_id() < 0 ? "producer_id" : "producer_epoch",
                      "producer_id " + std::to_string(request.producer_id()) + " and producer_epoch " +
                          std::to_string(request.producer_epoch()) + " must not be negative");
  }
  if (request.producer_id() == 0 && request.producer_epoch() != 0) {
    return InvalidField("producer_epoch", "requires a producer_id; leave it out to create a new producer");
  }
  return {};
}

// What a client is told when this node gets no ids to give out: nothing that it could not ask for once more.
Status WhyNone(const Result<std::string>& answer) {
  // Its client did nothing wrong, and is well served elsewhere.
  if (RefusalOf(answer.status()) == Refusal::kNodeNotFound) {
    return Status(Reason::kShuttingDown, "this node was removed from the cluster and is about to stop; use another node");
  }
  // An id that was reserved and lost with its answer belongs to nobody: to ask again does no harm.
  if (answer.ok() || answer.status().reason() == Reason::kOutcomeUnknown) {
    return Status(Reason::kNoLeader, "no producer ids could be allocated by the metadata leader; nothing was done, retry");
  }
  return answer.status();
}

}  // namespace

ProducerCalls::ProducerCalls(const MemberContext& member, Decisions& decisions) : member_(member), decisions_(decisions) {
  member_.board.Register(this, &ProducerCalls::Init);
  member_.board.Register(this, &ProducerCalls::Decide, {.name = kDecideProducer, .place = Place::kMetadataLeader});
  member_.board.Register(this, &ProducerCalls::Reserve, {.name = kReserveProducerIds, .place = Place::kMetadataLeader, .repeatable = true});
}

void ProducerCalls::Init(PendingCall call, const v1::InitProducerRequest& request) {
  if (Status status = CheckNumbers(request); !status.ok()) return call.Fail(status);
  const bool remembered = request.producer_id() != 0 || !request.request_id().empty();
  if (!remembered) {
    const auto wait = [this, call, request](const Status& synced) {
      const Status topic = request.has_topic() ? FindTopic(request.topic(), member_.image()).status() : Status();
      if (!topic.ok()) return call.Fail(MissingOrUnsure(topic, synced));
      waiting_.emplace_back(call, request);
      GiveOut();
    };
    const bool unknown = request.has_topic() && !FindTopic(request.topic(), member_.image()).ok();
    // The topic may have been made through another node a moment ago.
    return unknown ? member_.board.SyncMetadata(wait) : wait({});
  }
  const Caller* caller = call.caller();
  if (caller == nullptr) return;
  const Caller behalf = *caller;
  member_.board.Begin(0, kDecideProducer, request.SerializeAsString(), behalf,
                      [call](Result<std::string> answer) { call.RespondBytes(std::move(answer)); });
}

Reply<v1::InitProducerResponse> ProducerCalls::Decide(PendingCall call, const v1::InitProducerRequest& request) {
  metadata::InitProducer init{.tag = {.request_id = request.request_id(), .validate_only = false}};
  if (request.producer_id() != 0) {
    init.existing = metadata::ProducerEpoch{static_cast<uint64_t>(request.producer_id()), static_cast<uint32_t>(request.producer_epoch())};
  }
  if (request.has_topic()) {
    FLOTILLA_ASSIGN_OR_RETURN(init.topic, SelectorOf(request.topic()));
  }
  return decisions_.Serve(call, init, [](const metadata::Answer& answer) {
    v1::InitProducerResponse response;
    response.set_producer_id(static_cast<int64_t>(answer.outcome.producer_id));
    response.set_producer_epoch(static_cast<int32_t>(answer.outcome.producer_epoch));
    response.set_partition_count(static_cast<int32_t>(answer.outcome.partition_count));
    return response;
  });
}

Reply<internal::v1::ReserveProducerIdsResponse> ProducerCalls::Reserve(PendingCall call,
                                                                       const internal::v1::ReserveProducerIdsRequest& request) {
  return decisions_.Serve(call, metadata::ReserveProducerIds{.node = NodeId{request.node_id()}, .count = request.count()},
                          [](const metadata::Answer& answer) {
                            internal::v1::ReserveProducerIdsResponse response;
                            response.set_first_producer_id(answer.outcome.producer_ids_first);
                            response.set_count(answer.outcome.producer_ids_count);
                            return response;
                          });
}

// Gives ids to those who wait, while there are any.
void ProducerCalls::GiveOut() {
  while (!waiting_.empty()) {
    const auto [call, request] = waiting_.front();
    v1::InitProducerResponse response;
    if (request.has_topic()) {
      const Result<const metadata::Topic*> topic = FindTopic(request.topic(), member_.image());
      if (!topic.ok()) {
        waiting_.pop_front();
        call.Fail(topic.status());
        continue;
      }
      response.set_partition_count(static_cast<int32_t>((*topic)->partitions.size()));
    }
    if (left_ == 0) return FillBlock();
    response.set_producer_id(static_cast<int64_t>(next_++));
    --left_;
    waiting_.pop_front();
    call.RespondWith(response);
  }
}

void ProducerCalls::FillBlock() {
  if (filling_) return;
  filling_ = true;
  internal::v1::ReserveProducerIdsRequest request;
  request.set_node_id(member_.self.value());
  request.set_count(limits::kProducerIdBlock);
  const Caller self{.principal = "", .address = "", .deadline = member_.time.clock().Now() + limits::kPeerCallTimeout};
  member_.board.Begin(0, kReserveProducerIds, request.SerializeAsString(), self, [this](const Result<std::string>& answer) {
    filling_ = false;
    internal::v1::ReserveProducerIdsResponse response;
    if (!answer.ok() || !response.ParseFromString(*answer)) {
      const Status status = WhyNone(answer);
      for (const auto& entry : std::exchange(waiting_, {})) entry.first.Fail(status);
      return;
    }
    next_ = response.first_producer_id();
    left_ = response.count();
    GiveOut();
  });
}

}  // namespace flotilla::broker
