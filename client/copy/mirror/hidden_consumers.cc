#include "client/copy/mirror/hidden_consumers.h"

#include <utility>

#include "client/copy/patterns.h"

namespace flotilla::copy {
namespace {

// A report is the value of a key, which has at most 64 KiB.
constexpr size_t kReportWithNamesBytesMax = size_t{48} << 10;

// Deleting the group at the sink ends the error, as deleting a copy does for a topic.
Error CheckGroupIsNotHidden(const Link& link, const TopicKey& copy, const std::string& group) {
  const Error error = link.source.CheckMayDescribeGroup(group);
  if (error.code() != client::ErrorCode::kPermissionDenied) return error.Prefixed("source");
  const Result<GroupOffsets> held = link.sink_site.source().ListGroupOffsets({group}, {copy});
  if (held.ok() && !held->contains(group)) return {};
  return error.Prefixed("group " + group + " is no longer copied; restore the grant at the source, or delete the group at the destination");
}

Error CheckQueueIsNotHidden(const Link& link, const TopicKey& copy, const std::string& queue) {
  const Error error = link.source.CheckMayDescribeQueue(queue);
  if (error.code() != client::ErrorCode::kPermissionDenied) return error.Prefixed("source");
  const Result<QueueStates> held = link.sink_site.source().ExportQueues({queue}, {copy});
  if (held.ok() && held->empty()) return {};
  return error.Prefixed("queue " + queue + " is no longer copied; restore the grant at the source, or delete the queue at the destination");
}

}  // namespace

std::map<std::string, ConsumerNames> ConsumersByTopic(const GroupOffsets& offsets, const QueueStates& queues) {
  std::map<std::string, ConsumerNames> names;
  for (const auto& [group, committed] : offsets) {
    for (const CommittedOffset& offset : committed) names[offset.topic].groups.insert(group);
  }
  for (const v1::QueueState& queue : queues) {
    for (const v1::QueueTopic& topic : queue.topics()) names[topic.topic()].queues.insert(queue.queue());
  }
  return names;
}

void StoreConsumers(const ConsumerNames& names, TopicStatus* report) {
  report->clear_queues();
  report->clear_groups();
  size_t bytes = report->ByteSizeLong();
  for (const auto& [from, to] : {std::pair(&names.queues, report->mutable_queues()), std::pair(&names.groups, report->mutable_groups())}) {
    for (const std::string& name : *from) {
      bytes += name.size() + 3;  // with its tag and length
      if (bytes <= kReportWithNamesBytesMax) *to->Add() = name;
    }
  }
}

ConsumerNames StoredConsumers(const TopicStatus& report, const std::vector<std::string>& patterns) {
  ConsumerNames names{.groups = {report.groups().begin(), report.groups().end()},
                      .queues = {report.queues().begin(), report.queues().end()}};
  const auto is_left_out = [&patterns](const std::string& name) { return !MatchesAny(patterns, name); };
  std::erase_if(names.groups, is_left_out);
  std::erase_if(names.queues, is_left_out);
  return names;
}

Error FindHiddenConsumers(const Link& link, const TopicKey& copy, const ConsumerNames& mirrored, ConsumerNames* listed) {
  Error first;
  for (const auto& [kind, check] :
       {std::pair(&ConsumerNames::groups, &CheckGroupIsNotHidden), std::pair(&ConsumerNames::queues, &CheckQueueIsNotHidden)}) {
    for (const std::string& name : mirrored.*kind) {
      if ((listed->*kind).contains(name)) continue;
      // One error is reported, so the other names wait for a later round.
      if (first.ok()) first = check(link, copy, name);
      if (!first.ok()) (listed->*kind).insert(name);
    }
  }
  return first;
}

Error CheckNoConsumerIsHidden(const Link& link, const v1::Topic& copy, const TopicStatus& report,
                              const std::vector<std::string>& patterns) {
  ConsumerNames hidden;
  return FindHiddenConsumers(link, KeyOf(copy), StoredConsumers(report, patterns), &hidden);
}

}  // namespace flotilla::copy
