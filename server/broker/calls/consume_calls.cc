#include "server/broker/calls/consume_calls.h"

#include <utility>

#include "proto/methods.h"
#include "server/broker/data/fetch_session.h"
#include "server/broker/limits.h"
#include "server/broker/messages/describe.h"
#include "server/errors/error_codec.h"
#include "storage/base/text.h"

namespace flotilla::broker {

std::string SubscriptionId(NodeId node, uint64_t boot, uint64_t number) {
  return std::to_string(node.value()) + "-" + std::to_string(boot) + "-" + std::to_string(number);
}

std::optional<NodeId> NodeOfSubscription(const std::string& id) {
  const size_t dash = id.find('-');
  const std::optional<uint64_t> node = dash == std::string::npos ? std::nullopt : ParseNumber<uint64_t>(id.substr(0, dash));
  return node ? std::optional(NodeId{*node}) : std::nullopt;
}

ConsumeCalls::ConsumeCalls(const MemberContext& member, Grant grant) : member_(member), grant_(std::move(grant)) {
  member_.board.Register(this, &ConsumeCalls::ListOffsets);
  member_.board.Register(this, &ConsumeCalls::GrantCredit);
}

ConsumeCalls::~ConsumeCalls() {
  for (const auto& [id, lookup] : lookups_) {
    for (const auto& [token, ticket] : lookup.tickets) member_.reads.Cancel(ticket);
  }
}

void ConsumeCalls::ListOffsets(PendingCall call, const v1::ListOffsetsRequest& request) {
  const auto items = static_cast<size_t>(request.items_size());
  if (items == 0 || items > limits::kRequestItemsMax) {
    return call.Fail(Status(items == 0 ? Reason::kInvalidArgument : Reason::kLimitExceeded,
                            std::to_string(items) + " items; give 1 to " + std::to_string(limits::kRequestItemsMax))
                         .With("field", "items"));
  }
  const Result<IsolationLevel> isolation = IsolationOf(request.isolation_level());
  if (!isolation.ok()) return call.Fail(isolation.status());
  const auto begin = [this, call, request, level = *isolation](const Status& synced) {
    const Caller* caller = call.caller();
    if (caller == nullptr) return;
    Lookup lookup;
    for (int i = 0; i < request.items_size(); ++i) {
      const v1::ListOffsetsItem& item = request.items(i);
      v1::ListOffsetsResult& result = *lookup.response.add_results();
      *result.mutable_offsets()->mutable_topic() = item.topic();
      result.mutable_offsets()->set_partition(item.partition());
      const Result<partition::StartPosition> start = StartOf(item.position());
      const Result<metadata::PartitionKey> key = FindPartition(item.topic(), item.partition(), member_.image());
      if (!start.ok() || !key.ok()) {
        result.clear_offsets();
        *result.mutable_error() = ToError(start.ok() ? MissingOrUnsure(key.status(), synced) : start.status());
        continue;
      }
      *result.mutable_offsets()->mutable_topic() = RefOf(*member_.image().FindTopic(key->topic));
      const uint64_t token = next_token_++;
      lookup.reads.emplace(token, i);
      call_of_.emplace(token, call);
      // A single partition without a leader must not take the whole call's deadline with it.
      lookup.tickets.emplace(token, member_.reads.Locate({.partition = *key,
                                                          .start = *start,
                                                          .deadline = member_.time.At(caller->deadline - limits::kLongPollMargin),
                                                          .require_leader = caller->require_leader,
                                                          .isolation = level},
                                                         *caller, token, *this));
    }
    if (lookup.reads.empty()) return call.RespondWith(lookup.response);
    lookups_.emplace(call, std::move(lookup));
  };
  for (const v1::ListOffsetsItem& item : request.items()) {
    if (FindPartition(item.topic(), item.partition(), member_.image()).ok()) continue;
    return member_.board.SyncMetadata(begin);
  }
  begin({});
}

void ConsumeCalls::OnRead(uint64_t token, ReadAnswer answer) {
  const auto at = call_of_.find(token);
  if (at == call_of_.end()) return;
  const PendingCall call = at->second;
  call_of_.erase(at);
  Lookup& lookup = lookups_.at(call);
  v1::ListOffsetsResult& result = *lookup.response.mutable_results(lookup.reads.at(token));
  lookup.tickets.erase(token);
  v1::PartitionOffsets& offsets = *result.mutable_offsets();
  if (!answer.status.ok()) *result.mutable_error() = ToError(answer.status);
  if (answer.status.ok() || answer.status.reason() == Reason::kOffsetOutOfRange) {
    if (answer.status.ok()) offsets.set_offset(static_cast<int64_t>(answer.result.start_offset.value()));
    offsets.set_log_start_offset(static_cast<int64_t>(answer.result.log_start_offset.value()));
    offsets.set_high_watermark(static_cast<int64_t>(answer.result.high_watermark.value()));
    if (answer.result.oldest_open) offsets.set_last_stable_offset(static_cast<int64_t>(answer.result.last_stable_offset().value()));
    if (answer.status.ok() && answer.result.start_timestamp_ms) result.set_timestamp_ms(*answer.result.start_timestamp_ms);
    result.set_leader_epoch(static_cast<int64_t>(answer.epoch.value()));
  } else {
    result.clear_offsets();
  }
  if (answer.remote.value() != 0 && answer.status.ok()) {
    *lookup.response.add_leaders() =
        HintOf(member_.image(), offsets.topic(), offsets.partition(), {.node = answer.remote, .epoch = answer.epoch});
  }
  if (!lookup.tickets.empty()) return;
  const v1::ListOffsetsResponse response = std::move(lookup.response);
  lookups_.erase(call);
  call.RespondWith(response);
}

Reply<v1::GrantCreditResponse> ConsumeCalls::GrantCredit(PendingCall call, const v1::GrantCreditRequest& request) {
  const std::optional<NodeId> node = NodeOfSubscription(request.subscription_id());
  if (!node)
    return InvalidField("subscription_id", Quoted(request.subscription_id()) + " is not valid; use the id from SubscriptionStarted");
  if (request.total_bytes() < 1)
    return InvalidField("total_bytes", std::to_string(request.total_bytes()) + " grants nothing; give the total of all grants");
  const Status gone =
      Refuse(Refusal::kSubscriptionNotFound, "subscription " + Quoted(request.subscription_id()) + " has ended; open a new one")
          .With("subscription_id", request.subscription_id());
  if (*node == member_.self) {
    const std::optional<int64_t> total = grant_(request, call.principal());
    if (!total) return gone;
    v1::GrantCreditResponse response;
    response.set_total_bytes(*total);
    return response;
  }
  const metadata::Node* there = member_.image().FindNode(*node);
  if (there == nullptr || call.forwarded()) return gone;
  member_.board.CallNode(*there,
                         {.method = PathOf<v1::GrantCreditRequest>(),
                          .request = request.SerializeAsString(),
                          .principal = call.principal(),
                          .timeout = limits::kPeerCallTimeout},
                         [call, gone](const NodeResponse& response) {
                           if (!response.bytes.ok()) return call.Fail(response.replaced ? gone : response.bytes.status());
                           call.RespondBytes(*response.bytes);
                         });
  return kDeferred;
}

}  // namespace flotilla::broker
