#include "client/cli/group_consume.h"

#include <algorithm>
#include <limits>
#include <ostream>

#include "client/cli/exit_codes.h"
#include "client/cpp/group_consumer.h"
#include "flotilla/v1/group.pb.h"

namespace flotilla::cli {
namespace {

// How late an interrupt is noticed.
constexpr int32_t kGroupWaitMillis = 1000;
constexpr int32_t kRecordsAtOnce = 1000;
constexpr Duration kGroupPollEvery = std::chrono::milliseconds(100);

v1::StartPosition GroupStart(const client::StartAt& start) {
  v1::StartPosition position;
  switch (start.kind) {
    case client::StartAt::Kind::kEarliest: position.set_point(v1::START_POINT_EARLIEST); break;
    case client::StartAt::Kind::kLatest: position.set_point(v1::START_POINT_LATEST); break;
    case client::StartAt::Kind::kOffset: position.set_offset(start.value); break;
    case client::StartAt::Kind::kTime: position.set_timestamp_ms(start.value); break;
    case client::StartAt::Kind::kLast: position.set_last_records(start.value); break;
  }
  return position;
}

// A PolledRecord has the fields of a Record, and a few more that a cursor passes over.
client::FetchedMessage MessageOf(const v1::PolledRecord& record, const std::string& set) {
  client::FetchedMessage message;
  message.topic = record.topic();
  message.partition = record.partition();
  message.start_offset = record.offset();
  message.next_offset = record.offset() + 1;
  message.batches.push_back(
      {.base_offset = record.offset(), .append_timestamp_ms = record.append_timestamp_ms(), .record_count = 1, .records = set});
  return message;
}

std::string SetOf(const v1::PolledRecord& record) {
  v1::RecordSet set;
  set.add_records()->ParseFromString(record.SerializeAsString());
  return set.SerializeAsString();
}

int EndGroup(Session& session, const GroupConsumeOptions& options, uint64_t records, const client::Error& error) {
  session.Say("consumed " + std::to_string(records) + " records as a member of " + options.group);
  if (error.ok()) return session.interrupted() ? kExitInterrupted : kExitOk;
  const int code = session.Fail(error);
  return records > 0 ? kExitPartial : code;
}

// For clusters whose feature level is below 3.
int ConsumeByPolling(Session& session, const GroupConsumeOptions& options) {
  v1::PollRequest request;
  request.set_group(options.group);
  request.add_topics(options.topic);
  request.set_member(client::NewRequestId());
  request.set_max_wait_ms(kGroupWaitMillis);
  *request.mutable_start() = GroupStart(options.start);
  uint64_t records = 0;
  client::Error failed;
  while (!session.ShouldEnd() && records != options.count) {
    const uint64_t left = options.count ? *options.count - records : kRecordsAtOnce;
    request.set_max_records(static_cast<int32_t>(std::min<uint64_t>(left, kRecordsAtOnce)));
    v1::PollResponse answer;
    failed = session.Call("/flotilla.v1.GroupService/Poll", request, &answer);
    if (!failed.ok()) break;
    for (const v1::PolledRecord& record : answer.records()) {
      const std::string set = SetOf(record);
      const client::FetchedMessage message = MessageOf(record, set);
      client::RecordCursor cursor(message);
      if (cursor.Next()) options.print(record.topic(), record.partition(), cursor);
    }
    session.out().flush();
    if (session.output_lost()) break;  // what was not printed is not committed
    for (const v1::PollNotice& notice : answer.notices()) session.Say(notice.message());
    records += static_cast<uint64_t>(answer.records_size());
    request.set_done(answer.token());
    if (options.until_end && answer.records().empty() && answer.notices().empty()) break;
  }
  v1::LeaveGroupRequest leave;
  leave.set_group(options.group);
  leave.set_member(request.member());
  leave.set_done(request.done());
  v1::LeaveGroupResponse left;
  const client::Error unsaid = session.Call("/flotilla.v1.GroupService/LeaveGroup", leave, &left);
  if (failed.ok()) failed = unsaid;
  return EndGroup(session, options, records, failed);
}

// Prints as many of the records as are wanted; how many that were.
uint64_t Print(const client::FetchedMessage& message, uint64_t wanted, const GroupConsumeOptions& options, int64_t* next_offset) {
  uint64_t printed = 0;
  for (client::RecordCursor cursor(message); printed < wanted && cursor.Next(); ++printed) {
    options.print(message.topic, message.partition, cursor);
    *next_offset = cursor.offset() + 1;
  }
  return printed;
}

}  // namespace

int ConsumeInGroup(Session& session, const GroupConsumeOptions& options) {
  client::GroupConsumerOptions consumer_options{.group = options.group,
                                                .topics = {options.topic},
                                                .start = options.start,
                                                .records_max = kRecordsAtOnce,
                                                .give_up_after = session.timeout()};
  consumer_options.rack = options.rack;
  consumer_options.on_notice = [&session](const client::GroupNotice& notice) { session.Say(notice.message); };
  auto consumer = client::GroupConsumer::Open(session.client(), consumer_options);
  if (!consumer.ok()) {
    if (consumer.error().reason() == "UNSUPPORTED") return ConsumeByPolling(session, options);
    return session.Fail(consumer.error());
  }
  uint64_t records = 0;
  client::Error failed;
  while (!session.ShouldEnd() && records != options.count) {
    const client::Result<client::FetchedMessage> next = (*consumer)->Next(kGroupPollEvery);
    if (!next.ok()) {
      failed = next.error();
      break;
    }
    int64_t next_offset = next->start_offset;
    const uint64_t wanted = options.count ? *options.count - records : std::numeric_limits<uint64_t>::max();
    const uint64_t printed = Print(*next, wanted, options, &next_offset);
    session.out().flush();
    if (session.output_lost()) break;
    records += printed;
    if (records == options.count) {
      failed = (*consumer)->Commit(next->topic, next->partition, next_offset);
      break;
    }
    if (options.until_end && next->batches.empty() && (*consumer)->caught_up()) break;
  }
  // Who leaves without Close does not commit the last records: not all of them were printed.
  const bool all_printed = !session.output_lost() && records != options.count;
  if (const client::Error unsaid = all_printed ? (*consumer)->Close(session.timeout()) : client::Error(); failed.ok()) failed = unsaid;
  consumer->reset();
  return EndGroup(session, options, records, failed);
}

}  // namespace flotilla::cli
