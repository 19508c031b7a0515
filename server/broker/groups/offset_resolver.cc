#include "server/broker/groups/offset_resolver.h"

#include <algorithm>
#include <utility>

#include "server/broker/data/fetch_session.h"
#include "server/broker/groups/group_rules.h"

namespace flotilla::broker {

using groups::HeldPartition;
using groups::PartitionId;

v1::PollNotice& AddNotice(const metadata::Image& image, v1::PollNoticeKind kind, const PartitionId& partition, PollNotices* notices) {
  v1::PollNotice& notice = *notices->Add();
  notice.set_kind(kind);
  const metadata::Topic* topic = TopicInUse(image, partition.topic);
  if (topic != nullptr) notice.set_topic(topic->name);
  notice.set_partition(static_cast<int32_t>(partition.partition));
  return notice;
}

void AddMissing(const std::string& topic, PollNotices* notices) {
  v1::PollNotice& notice = *notices->Add();
  notice.set_kind(v1::POLL_NOTICE_KIND_TOPIC_MISSING);
  notice.set_topic(topic);
  notice.set_message("no topic matches " + Quoted(topic) + " yet; the group consumes it once it is created");
}

void AddNothingAssigned(const std::string& holders, PollNotices* notices) {
  v1::PollNotice& notice = *notices->Add();
  notice.set_kind(v1::POLL_NOTICE_KIND_NOTHING_ASSIGNED);
  notice.set_message("all partitions are assigned to other members: " + holders);
}

void OffsetResolver::Find(const Search& search, const std::vector<HeldPartition>& partitions, std::function<void()> then) {
  const Result<partition::StartPosition> start = StartOf(search.start);
  const auto lacks_offset = [](const HeldPartition& held) { return !held.next; };
  const auto open = static_cast<size_t>(std::count_if(partitions.begin(), partitions.end(), lacks_offset));
  if (open == 0) return then();
  const auto finding =
      std::make_shared<Finding>(Finding{.coordinator = search.coordinator, .group = search.group, .open = open, .then = std::move(then)});
  for (const HeldPartition& held : partitions) {
    if (held.next) continue;
    const uint64_t token = next_token_++;
    lookups_[token] = {.finding = finding, .partition = held.id};
    member_.reads.Locate({.partition = {.topic = held.id.topic, .partition = held.id.partition},
                          .start = held.later || !start.ok() ? partition::StartPosition(partition::Earliest{}) : *start,
                          .deadline = search.deadline},
                         search.caller, token, *this);
  }
}

void OffsetResolver::OnRead(uint64_t token, ReadAnswer answer) {
  const auto at = lookups_.find(token);
  const Lookup lookup = std::move(at->second);
  lookups_.erase(at);
  Finding& finding = *lookup.finding;
  Coordinator& coordinator = coordinators_.CoordinatorOf(finding.coordinator);
  groups::Group* group = coordinator.ready() ? coordinator.groups().Find(finding.group) : nullptr;
  // A partition without a leader is looked up again by the next call. So is one with a pending offset, which may be below the start offset.
  if (group != nullptr && answer.status.ok() && !group->HasPendingOffset(lookup.partition)) {
    group->Begin(lookup.partition, answer.result.start_offset, coordinator.now());
    coordinator.WriteSoon();
  }
  if (--finding.open == 0) finding.then();
}

void OffsetResolver::FollowRecoveries(const std::vector<HeldPartition>& partitions, groups::Group* group, groups::Now now,
                                      PollNotices* notices) {
  const metadata::Image& image = member_.image();
  for (const HeldPartition& held : partitions) {
    const metadata::Topic* topic = TopicInUse(image, held.id.topic);
    if (topic == nullptr || held.id.partition >= topic->partitions.size()) continue;
    const auto* survival = image.survivals.Find(topic->partitions[held.id.partition]->group);
    if (survival == nullptr || (*survival)->next_life.incarnation == held.recovery) continue;
    if (held.has_pending_offset) continue;  // that offset may be beyond the surviving log too, so the check waits for the marker
    group->AcceptRecovery(held.id, (*survival)->next_life.incarnation);
    if (!held.next || *held.next <= (*survival)->end) continue;
    v1::PollNotice& notice = AddNotice(image, v1::POLL_NOTICE_KIND_LOG_CUT, held.id, notices);
    notice.set_offset(static_cast<int64_t>(held.next->value()));
    notice.set_next_offset(static_cast<int64_t>((*survival)->end.value()));
    notice.set_message("an unsafe recovery truncated the partition's log; the committed offset was reset to the end of the surviving log");
    group->ResetTo(held.id, (*survival)->end, now);
  }
}

}  // namespace flotilla::broker
