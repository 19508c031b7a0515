#include "server/broker/groups/group_participant.h"

#include <glog/logging.h>

#include <string>
#include <vector>

#include "server/broker/groups/group_access.h"
#include "server/broker/groups/group_maintenance.h"
#include "server/broker/limits.h"
#include "server/errors/refusal.h"

namespace flotilla::broker {
namespace {

std::vector<TransactionMarker> GroupMarkersOf(const internal::v1::WriteGroupMarkersRequest& request) {
  std::vector<TransactionMarker> markers;
  for (const uint64_t id : request.committed()) markers.push_back({.id = TransactionId{id}, .outcome = TransactionOutcome::kCommitted});
  for (const uint64_t id : request.aborted()) markers.push_back({.id = TransactionId{id}, .outcome = TransactionOutcome::kAborted});
  return markers;
}

Status EndedDuringEnlistment(TransactionId id, TransactionOutcome outcome) {
  const std::string word = outcome == TransactionOutcome::kCommitted ? "committed" : "aborted";
  return Refuse(Refusal::kTransactionEnded,
                "transaction " + std::to_string(id.value()) + " was " + word + " before these offsets arrived; they were not committed")
      .With("transaction_id", id.value())
      .With("outcome", word);
}

// A group knows its topics only by id. A deleted topic has no name, and keeps its id in the message.
groups::TokenVerdict WithTopicName(groups::TokenVerdict verdict, const MemberContext& member, const groups::PollToken& token) {
  if (verdict.kind != groups::TokenVerdict::Kind::kOutdated) return verdict;
  for (const auto& [partition, position] : token.offsets) {
    const std::string id = partition.topic.ToString();
    const size_t at = verdict.why.find(id);
    const metadata::Topic* topic = member.image().FindTopic(partition.topic);
    if (at == std::string::npos || topic == nullptr) continue;
    verdict.why = verdict.why.substr(0, at) + Quoted(topic->name) + verdict.why.substr(at + id.size());
    break;
  }
  return verdict;
}

}  // namespace

GroupParticipant::GroupParticipant(const MemberContext& member, CoordinatorRouter& router, CoordinatorRegistry& coordinators)
    : member_(member), router_(router), coordinators_(coordinators) {
  using Request = internal::v1::WriteGroupMarkersRequest;
  router_.RegisterInternal(
      "WriteGroupMarkers",
      RouteTo<MarkersCall>(coordinators_, std::bind_front(&GroupParticipant::ApplyMarkers, this),
                           {.group = [this](const Request& request) { return coordinators_.GroupFor(request.group()); },
                            .level = Needs(feature::kTransactions)}));
}

TransactionCoordinators& GroupParticipant::transaction_coordinators() const {
  TransactionCoordinators* coordinators = member_.dispatcher.transaction_coordinators();
  CHECK(coordinators != nullptr);
  return *coordinators;
}

// --- Transactional tokens

Result<groups::TokenVerdict> GroupParticipant::CheckToken(Coordinator& coordinator, const TokenCommit& commit) {
  if (!commit.token.transactional) {
    return InvalidField("done", "is not a transactional token; set `transactional` in the Poll, and pass its token");
  }
  for (const auto& [partition, position] : commit.token.offsets) {
    FLOTILLA_RETURN_IF_ERROR(AuthorizePartition(member_.image(), member_.authorizer, commit.principal, partition));
  }
  const groups::Group* group = FindCurrentGroup(coordinators_, coordinator, commit.group);
  if (group != nullptr) return WithTopicName(group->CheckToken(commit.member, commit.token), member_, commit.token);
  return groups::TokenVerdict{.kind = groups::TokenVerdict::Kind::kOutdated, .why = "there is no consumer group " + Quoted(commit.group)};
}

void GroupParticipant::CommitToken(Coordinator& coordinator, const TokenCommit& commit, TransactionId id) {
  groups::Group* group = coordinator.groups().Find(commit.group);
  CHECK(group != nullptr) << commit.group;
  group->CommitToken(commit.member, commit.token, id, coordinator.now());
}

// --- Enlistments

void GroupParticipant::WhenEnlisted(Coordinator& coordinator, const std::string& group, TransactionId id, Then then) {
  const groups::Group* found = coordinator.groups().Find(group);
  if (found != nullptr && found->IsTransactionOpen(id)) return then({});
  const uint64_t ticket = next_ticket_++;
  enlistments_.emplace(ticket, Enlistment{.participation = {group, id}, .generation = coordinator.generation(), .then = std::move(then)});
  transaction_coordinators().Enlist(id, group,
                                    [this, ticket, &coordinator](const Status& status) { OnEnlisted(ticket, coordinator, status); });
}

// Offsets that were added behind their transaction's marker would reopen it. After a reload, another leader may have written that marker.
void GroupParticipant::OnEnlisted(uint64_t ticket, Coordinator& coordinator, const Status& status) {
  const Enlistment enlistment = std::move(enlistments_.extract(ticket).mapped());
  if (!status.ok()) return enlistment.then(status);
  if (enlistment.ended) return enlistment.then(EndedDuringEnlistment(enlistment.participation.second, *enlistment.ended));
  if (!coordinator.current() || coordinator.generation() != enlistment.generation) {
    return enlistment.then(Status(Reason::kNoLeader, "the coordinator moved; retry shortly"));
  }
  enlistment.then({});
}

// --- Transaction markers

void GroupParticipant::WriteMarker(const std::string& group, const TransactionMarker& marker, Then done) {
  internal::v1::WriteGroupMarkersRequest request;
  request.set_group(group);
  (marker.outcome == TransactionOutcome::kCommitted ? request.mutable_committed() : request.mutable_aborted())->Add(marker.id.value());
  // The router may finish before it returns.
  router_.SendWithin(limits::kPeerCallTimeout, ShareRequest(request), [this, done = std::move(done)](const Result<std::string>& response) {
    member_.executor.Post(std::bind_front(done, response.status()));
  });
}

// A marker always writes a record, because a deposed leader cannot know whether the group has pending offsets. For a group that does not
// exist, that record is a tombstone.
void GroupParticipant::ApplyMarkers(const MarkersCall& call, Coordinator& coordinator) {
  const std::string& name = call.request().group();
  const bool exists = coordinator.groups().Find(name) != nullptr;
  groups::Group& group = coordinator.groups().Make(name);
  for (const TransactionMarker& marker : GroupMarkersOf(call.request())) {
    group.ApplyMarker(marker, coordinator.now());
    const Participation ended{name, marker.id};
    for (auto& [ticket, enlistment] : enlistments_) {
      if (enlistment.participation == ended) enlistment.ended = marker.outcome;
    }
  }
  if (!exists) coordinator.groups().Delete(name);
  coordinator.WhenWritten(call.Responder(internal::v1::WriteGroupMarkersResponse()));
  coordinators_.NoteChange(coordinator.group(), name);
}

// --- Reports

// A transaction is reported once two scans have found it. Its start time is not used, because another node's clock may have set it.
void GroupParticipant::Tick() {
  if (report_at_ > member_.time.now()) return;
  report_at_ = member_.time.In(limits::kOpenTransactionReportInterval);
  std::set<Participation> open;
  for (Coordinator* coordinator : coordinators_.Ready()) {
    for (const auto& [name, group] : coordinator->groups().groups()) {
      for (const auto& [id, transaction] : group->pending().transactions()) open.emplace(name, id);
    }
  }
  for (const Participation& participation : open) {
    if (open_at_last_report_.contains(participation)) transaction_coordinators().ReportOpen(participation.second, participation.first);
  }
  open_at_last_report_ = std::move(open);
}

}  // namespace flotilla::broker
