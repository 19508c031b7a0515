#include "server/broker/queues/worker_calls.h"

#include <algorithm>
#include <set>
#include <vector>

#include "server/broker/coordinators/request_rules.h"
#include "server/broker/coordinators/subscriptions.h"
#include "server/broker/data/fetch_session.h"
#include "server/broker/queues/dead_letter_topic.h"
#include "server/broker/queues/dead_letter_writer.h"
#include "server/broker/queues/share_groups.h"
#include "server/broker/queues/worker_checks.h"
#include "server/errors/refusal.h"
#include "server/security/permission.h"

namespace flotilla::broker {
namespace {

// `queue` is null if the request would create it.
template <typename Request>
std::string DeadLetterTopicFor(const Request& request, const queues::Queue* queue) {
  if (queue != nullptr) return queue->dead_letter_topic();
  const std::string& named = request.settings().dead_letter_topic();
  return named.empty() ? request.queue() + std::string(queues::limits::kDeadLetterSuffix) : named;
}

Status CheckNotOwnDeadLetters(const TopicTexts& topics, const std::string& dead_letter_topic) {
  if (std::find(topics.begin(), topics.end(), dead_letter_topic) == topics.end()) return {};
  return WrongField("topics", "topic " + Quoted(dead_letter_topic) +
                                  " is the queue's dead-letter topic; read it with another queue, or use `flotilla queue redrive`");
}

Status CheckTakeFitsQueue(const v1::TakeRequest& request, const queues::Queue* queue) {
  const v1::QueueOrder order = request.settings().order();
  if (queue != nullptr && order != v1::QUEUE_ORDER_UNSPECIFIED && order != queue->settings().order()) {
    const std::string has = queue->settings().order() == v1::QUEUE_ORDER_KEY ? "key" : "none";
    return Refuse(Refusal::kQueueExists, "queue " + Quoted(queue->name()) + " has the order \"" + has +
                                             "\"; omit the order, or change it with `flotilla queue alter`")
        .With("queue", queue->name());
  }
  return CheckNotOwnDeadLetters(request.topics(), DeadLetterTopicFor(request, queue));
}

// Whoever chose the dead-letter topic may not be allowed to read the new topics. So adding them needs the permission that choosing it
// needs.
Status AuthorizeNewTopics(const MemberContext& member, const std::string& principal, const queues::Queue& queue,
                          const std::vector<std::string>& texts) {
  const std::string& chosen = queue.settings().dead_letter_topic();
  if (chosen.empty() || std::ranges::all_of(texts, [&queue](const std::string& text) { return queue.IsSubscribed(text); })) return {};
  return member.authorizer.Check(principal, {.action = security::Action::kWrite, .kind = security::Kind::kTopic, .name = chosen});
}

}  // namespace

WorkerCalls::WorkerCalls(const QueueContext& context, DeadLetterWriter& dead_letters)
    : context_(context),
      member_(context.member),
      dead_letters_(dead_letters),
      loader_(context.member, context.workers),
      follower_(context.member, context.coordinators) {}

// --- Outcomes

Result<SettledOutcomes> WorkerCalls::Apply(PendingCall call, const google::protobuf::RepeatedPtrField<v1::Outcome>& outcomes,
                                           Coordinator& coordinator, queues::Queue* queue) {
  SettledOutcomes settled;
  if (outcomes.empty()) return settled;
  const std::string principal = call.principal();
  const bool authorizes = queue != nullptr && member_.authorizer.Enforces(principal);
  std::vector<queues::Receipt> receipts;
  receipts.reserve(static_cast<size_t>(outcomes.size()));
  std::set<Uuid> authorized;
  for (const v1::Outcome& outcome : outcomes) {
    FLOTILLA_ASSIGN_OR_RETURN(const queues::Receipt receipt, queues::DecodeReceipt(outcome.receipt()));
    const Uuid* topic = authorizes ? queue->TopicOf(receipt) : nullptr;
    if (topic != nullptr && authorized.insert(*topic).second) {
      FLOTILLA_RETURN_IF_ERROR(AuthorizePartition(member_.image(), member_.authorizer, principal, {.topic = *topic, .partition = 0}));
    }
    receipts.push_back(receipt);
  }
  const queues::Now now = coordinator.queue_time();
  settled.results.Reserve(outcomes.size());
  auto receipt = receipts.begin();
  for (const v1::Outcome& outcome : outcomes) {
    settled.results.Add(queue == nullptr ? v1::OUTCOME_RESULT_STALE : queue->Settle(*receipt++, outcome, now));
  }
  settled.needs_confirmation = !coordinator.queues().has_changes();
  return settled;
}

void WorkerCalls::OnSettled(Coordinator& coordinator, queues::Queue& queue) {
  PendingTakes* takes = FindTakes(coordinator.group(), queue.name());
  if (takes != nullptr && takes->size() != 0) takes->Serve();
  if (!queue.dead_jobs().empty()) dead_letters_.Kick(coordinator, queue);
}

void WorkerCalls::Settle(const SettleCall& call, Coordinator& coordinator) {
  const v1::SettleRequest& request = call.request();
  if (const Status valid = CheckSettleRequest(request); !valid.ok()) return call.Fail(valid);
  queues::Queue* queue = coordinator.queues().Find(request.queue());
  if (const Status allowed = AuthorizeShareGroup(member_, call, queue, security::Action::kRead); !allowed.ok()) return call.Fail(allowed);
  Result<SettledOutcomes> settled = Apply(call, request.outcomes(), coordinator, queue);
  if (!settled.ok()) return call.Fail(settled.status());
  if (queue != nullptr) OnSettled(coordinator, *queue);
  v1::SettleResponse response;
  response.mutable_results()->Swap(&settled->results);
  settled->needs_confirmation ? coordinator.WhenConfirmed(call.Responder(response)) : coordinator.WhenWritten(call.Responder(response));
}

// --- Take

void WorkerCalls::Take(const TakeCall& call, Coordinator& coordinator) {
  const v1::TakeRequest& request = call.request();
  if (const Status valid = CheckTakeRequest(request); !valid.ok()) return call.Fail(valid);
  if (!AdmitShareGroup(call, coordinator)) return;
  queues::Queue* queue = coordinator.queues().Find(request.queue());
  Result<SettledOutcomes> settled = Apply(call, request.outcomes(), coordinator, queue);
  if (!settled.ok()) return call.Fail(settled.status());
  if (request.topics().empty()) {
    OnSettled(coordinator, *queue);
    v1::TakeResponse response;
    response.mutable_results()->Swap(&settled->results);
    *response.mutable_settings() = queue->settings();
    const auto when_safe = coordinator.queues().has_changes() ? &Coordinator::WhenWritten : &Coordinator::WhenConfirmed;
    return (coordinator.*when_safe)(call.Responder(response));
  }
  if (queue != nullptr && IsSubscribed(*queue, request) && CheckTakeFitsQueue(request, queue).ok()) {
    return TakesOf(coordinator, request.queue()).Add(call, request, *std::move(settled));
  }
  if (queue != nullptr) OnSettled(coordinator, *queue);
  SubscribeAndTake(call, *settled, coordinator);
}

bool WorkerCalls::AdmitShareGroup(const TakeCall& call, Coordinator& coordinator) {
  if (!call.request().as_share_group()) return true;
  const Result<queues::Queue*> queue = OpenShareGroup(coordinator, call.request().queue());
  const Status admitted = queue.ok() ? AuthorizeShareGroup(member_, call, *queue, security::Action::kRead) : queue.status();
  if (!admitted.ok()) call.Fail(admitted);
  return admitted.ok();
}

bool WorkerCalls::IsSubscribed(const queues::Queue& queue, const v1::TakeRequest& request) const {
  const TopicTexts& topics = request.topics();
  if (!std::all_of(topics.begin(), topics.end(), [&queue](const std::string& text) { return queue.IsSubscribed(text); })) return false;
  // A Take that does not wait needs a metadata sync to see a topic that was just created through another node.
  return RequestedWaitOf(request) != Duration::zero() || !MatchSubscription(member_.image(), topics).missing;
}

void WorkerCalls::SubscribeAndTake(const TakeCall& call, const SettledOutcomes& settled, Coordinator& coordinator) {
  const v1::TakeRequest& request = call.request();
  const queues::Queue* queue = coordinator.queues().Find(request.queue());
  if (const Status fits = CheckTakeFitsQueue(request, queue); !fits.ok()) return coordinator.WhenConfirmed(call.Responder(fits));
  std::vector<std::string> added;
  for (const std::string& text : request.topics()) {
    if (queue == nullptr || !queue->IsSubscribed(text)) added.push_back(text);
  }
  if (request.existing_only() && !added.empty()) return TakeWithout(added, call, settled, coordinator);
  const Resolving resolving{.coordinator = &coordinator, .generation = coordinator.generation()};
  follower_.Resolve(std::move(added), DeadLetterTopicFor(request, queue), *StartOf(request.start()),
                    std::bind_front(&WorkerCalls::OnTakeResolved, this, call, resolving, settled));
}

void WorkerCalls::TakeWithout(const std::vector<std::string>& removed, const TakeCall& call, SettledOutcomes settled,
                              Coordinator& coordinator) {
  v1::TakeRequest request = call.request();
  const auto is_removed = [&removed](const std::string& text) { return std::ranges::count(removed, text) != 0; };
  TopicTexts& topics = *request.mutable_topics();
  topics.erase(std::remove_if(topics.begin(), topics.end(), is_removed), topics.end());
  const bool deleted = coordinator.queues().Find(request.queue()) == nullptr;
  const std::string message = "queue " + Quoted(request.queue()) +
                              (deleted ? " was deleted" : " no longer reads " + Quoted(removed.front())) +
                              "; a new worker would start over, and run finished jobs again";
  if (topics.empty())
    return coordinator.WhenConfirmed(call.Responder(Refuse(Refusal::kQueueNotFound, message).With("queue", request.queue())));
  settled.removed_topics = message;
  TakesOf(coordinator, request.queue()).Add(call, request, std::move(settled));
}

void WorkerCalls::OnTakeResolved(const TakeCall& call, const Resolving& resolving, const SettledOutcomes& settled,
                                 Result<Resolved> resolved) {
  const v1::TakeRequest& request = call.request();
  if (!MayContinue(call, resolving, resolved.status())) return;
  Coordinator& coordinator = *resolving.coordinator;
  if (!AdmitShareGroup(call, coordinator)) return;
  queues::Queue* queue = coordinator.queues().Find(request.queue());
  const auto is_covered = [queue, &texts = resolved->texts](const std::string& text) {
    return (queue != nullptr && queue->IsSubscribed(text)) || std::find(texts.begin(), texts.end(), text) != texts.end();
  };
  // The queue may have been created, altered or deleted meanwhile.
  if (!CheckTakeFitsQueue(request, queue).ok() || !std::all_of(request.topics().begin(), request.topics().end(), is_covered)) {
    return SubscribeAndTake(call, settled, coordinator);
  }
  Status subscribed;
  if (queue == nullptr) {
    subscribed = CreateQueue(coordinator, request.queue(), request.settings(), "", *resolved).status();
  } else {
    follower_.Follow(coordinator, *queue);  // the request's start does not apply to the topics of the earlier subscription
    subscribed = AuthorizeNewTopics(member_, call.principal(), *queue, resolved->texts);
    if (subscribed.ok()) subscribed = TopicFollower::Subscribe(*resolved, *queue);
    coordinator.WriteSoon();
  }
  if (!subscribed.ok()) return coordinator.WhenConfirmed(call.Responder(subscribed));
  follower_.Follow(coordinator, *coordinator.queues().Find(request.queue()));  // partitions may have been added during the lookups
  TakesOf(coordinator, request.queue()).Add(call, request, settled);
}

// --- Creating

bool WorkerCalls::MayContinue(PendingCall call, const Resolving& resolving, const Status& resolved) {
  if (resolving.coordinator->generation() != resolving.generation) {
    call.Fail(Status(Reason::kNoLeader, "the coordinator moved; retry shortly"));
    return false;
  }
  if (!resolved.ok()) call.Fail(resolved);
  return resolved.ok() && !call.cancelled();
}

Result<queues::Queue*> WorkerCalls::CreateQueue(Coordinator& coordinator, const std::string& name, const v1::QueueSettings& settings,
                                                const std::string& request_id, const Resolved& resolved) {
  // A prefix may match topics later, as in a consumer group.
  const auto is_prefix = [](const std::string& text) { return text.ends_with('*'); };
  if (resolved.sources.empty() && std::none_of(resolved.texts.begin(), resolved.texts.end(), is_prefix)) {
    return MissingOrUnsure(NoSuchTopic(resolved.texts.front()), resolved.synced);
  }
  Result<queues::Queue*> queue = coordinator.queues().Create(name, settings, request_id);
  if (!queue.ok()) return queue;
  coordinator.WriteSoon();
  FLOTILLA_RETURN_IF_ERROR(TopicFollower::Subscribe(resolved, **queue));
  return queue;
}

void WorkerCalls::Create(const CreateQueueCall& call, Coordinator& coordinator) {
  const v1::CreateQueueRequest& request = call.request();
  if (const Status valid = CheckCreateQueueRequest(request); !valid.ok()) return call.Fail(valid);
  const std::string dead_letter_topic = DeadLetterTopicFor(request, nullptr);
  if (const Status valid = CheckNotOwnDeadLetters(request.topics(), dead_letter_topic); !valid.ok()) return call.Fail(valid);
  if (coordinator.queues().Find(request.queue()) != nullptr) return RespondToCreate(call, coordinator, false);
  const Status usable = CheckNamedDeadLetterTopic(request.settings().dead_letter_topic(), member_.image());
  if (!usable.ok()) return call.Fail(usable);
  const Resolving resolving{.coordinator = &coordinator, .generation = coordinator.generation()};
  follower_.Resolve(std::vector<std::string>(request.topics().begin(), request.topics().end()), dead_letter_topic,
                    *StartOf(request.start()), std::bind_front(&WorkerCalls::OnCreateResolved, this, call, resolving));
}

void WorkerCalls::OnCreateResolved(const CreateQueueCall& call, const Resolving& resolving, Result<Resolved> resolved) {
  const v1::CreateQueueRequest& request = call.request();
  if (!MayContinue(call, resolving, resolved.status())) return;
  Coordinator& coordinator = *resolving.coordinator;
  if (coordinator.queues().Find(request.queue()) != nullptr) return RespondToCreate(call, coordinator, false);
  const Status created = CreateQueue(coordinator, request.queue(), request.settings(), request.request_id(), *resolved).status();
  if (!created.ok()) return coordinator.WhenConfirmed(call.Responder(created));
  RespondToCreate(call, coordinator, true);
}

void WorkerCalls::RespondToCreate(const CreateQueueCall& call, Coordinator& coordinator, bool created) {
  const v1::CreateQueueRequest& request = call.request();
  const queues::Queue& queue = *coordinator.queues().Find(request.queue());
  if (!created && (request.request_id().empty() || request.request_id() != queue.request_id())) {
    return coordinator.WhenConfirmed(
        call.Responder(Refuse(Refusal::kQueueExists, "queue " + Quoted(queue.name()) + " exists already").With("queue", queue.name())));
  }
  v1::CreateQueueResponse response;
  *response.mutable_settings() = queue.settings();
  response.mutable_settings()->set_dead_letter_topic(queue.dead_letter_topic());
  created ? coordinator.WhenWritten(call.Responder(response)) : coordinator.WhenConfirmed(call.Responder(response));
}

// --- The queues that have workers

PendingTakes& WorkerCalls::TakesOf(Coordinator& coordinator, const std::string& name) {
  std::shared_ptr<PendingTakes>& takes = takes_[{coordinator.group(), name}];
  if (takes == nullptr) {
    const PendingTakes::Surroundings around{.context = context_, .loader = loader_, .follower = follower_, .dead_letters = dead_letters_};
    takes = std::make_shared<PendingTakes>(around, coordinator, name);
  }
  return *takes;
}

PendingTakes* WorkerCalls::FindTakes(GroupId coordinator, const std::string& name) const {
  const auto found = takes_.find({coordinator, name});
  return found == takes_.end() ? nullptr : found->second.get();
}

void WorkerCalls::Wake(GroupId coordinator, const std::string& name) {
  if (PendingTakes* takes = FindTakes(coordinator, name)) takes->ServeSoon();
}

void WorkerCalls::EndTakes(GroupId coordinator, const std::string& name) {
  if (PendingTakes* takes = FindTakes(coordinator, name)) takes->EndAll();
}

size_t WorkerCalls::WaitingTakes(GroupId coordinator, const std::string& name) const {
  const PendingTakes* takes = FindTakes(coordinator, name);
  return takes == nullptr ? 0 : takes->size();
}

std::optional<JobRecord> WorkerCalls::CachedRecord(const queues::Source& source, Offset offset) {
  return loader_.CachedRecord(LogOfSource(source), offset);
}

void WorkerCalls::LoadRecord(const queues::Source& source, Offset offset, RecordDone done) {
  loader_.LoadRecord(LogOfSource(source), offset, std::move(done));
}

void WorkerCalls::Tick() {
  for (Coordinator* coordinator : context_.coordinators.Ready()) {
    for (queues::Queue* queue : coordinator->queues().Busy()) {
      queue->Advance(coordinator->queue_time());
      if (!queue->dead_jobs().empty()) dead_letters_.Kick(*coordinator, *queue);
    }
    if (coordinator->queues().has_changes()) coordinator->WriteSoon();
  }
  for (const auto& [key, takes] : takes_) takes->Tick();
  std::erase_if(takes_, [](const auto& each) { return each.second->idle(); });
  loader_.cache().Tick();
}

void WorkerCalls::OnDropped(GroupId group, const Status& why) {
  std::vector<PendingCall> calls;
  for (auto each = takes_.lower_bound({group, ""}); each != takes_.end() && each->first.first == group; each = takes_.erase(each)) {
    const std::vector<PendingCall> pending = each->second->calls();
    calls.insert(calls.end(), pending.begin(), pending.end());
  }
  for (const PendingCall call : calls) call.Fail(why);
}

}  // namespace flotilla::broker
