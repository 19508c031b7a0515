// `consume --group` on GroupService.Poll, for clusters that do not have JoinGroup yet.
#include <algorithm>
#include <map>

#include "client/cli/group_consume.h"
#include "flotilla/v1/group.pb.h"

namespace flotilla::cli {
namespace {

// Bounds the delay until an interrupt is noticed.
constexpr int32_t kGroupWaitMillis = 1000;
constexpr Duration kGroupHeartbeatEvery = std::chrono::seconds(3);
constexpr int32_t kListOffsetsItemsMax = 1000;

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

// A PolledRecord has the fields of a Record, and a few more that a cursor ignores.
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

class PollingMember {
 public:
  PollingMember(Session& session, const GroupConsumeOptions& options, TrackedOutput& output)
      : session_(session), options_(options), output_(output) {
    request_.set_group(options.group);
    request_.add_topics(options.topic);
    request_.set_member(client::NewRequestId());
    request_.set_max_wait_ms(kGroupWaitMillis);
    *request_.mutable_start() = GroupStart(options.start);
  }

  client::Error Run() {
    if (client::Error error = options_.until_end ? FindEnds() : client::Error(); !error.ok()) return error;
    MonotonicTime progress_at = SystemClock().Now();
    while (!session_.ShouldEnd() && output_.records_read() != options_.count) {
      const uint64_t left = options_.count ? *options_.count - output_.records_read() : kGroupRecordsPerPoll;
      request_.set_max_records(static_cast<int32_t>(std::min<uint64_t>(left, kGroupRecordsPerPoll)));
      v1::PollResponse answer;
      if (client::Error error = session_.Call(request_, &answer); !error.ok()) return error;
      if (client::Error error = Deliver(answer); !error.ok()) return error;
      if (!options_.until_end) continue;
      const auto before_end = [this](const v1::PolledRecord& record) {
        return record.offset() < ends_[record.partition()].high_watermark();
      };
      if (std::any_of(answer.records().begin(), answer.records().end(), before_end)) {
        progress_at = SystemClock().Now();
        continue;
      }
      const client::Result<bool> at_end = AtEnd(SystemClock().Now() - progress_at > session_.timeout());
      if (!at_end.ok() || *at_end) return at_end.error();
    }
    return {};
  }

  client::Error Leave() {
    v1::LeaveGroupRequest request;
    request.set_group(options_.group);
    request.set_member(request_.member());
    request.set_done(request_.done());
    v1::LeaveGroupResponse response;
    return session_.Call(request, &response);
  }

 private:
  // A token commits a whole response, so it is sent back only when the reader has taken all of its records.
  client::Error Deliver(const v1::PollResponse& answer) {
    for (const v1::PolledRecord& record : answer.records()) {
      const std::string set = SetOf(record);
      const client::FetchedMessage message = MessageOf(record, set);
      client::RecordCursor cursor(message);
      if (cursor.Next()) options_.print(output_.text(), record.topic(), record.partition(), cursor);
      output_.EndRecord(record.partition(), record.offset() + 1);
    }
    for (const v1::PollNotice& notice : answer.notices()) session_.Say(notice.message());
    client::Error refused;
    MonotonicTime heartbeat_at = SystemClock().Now() + kGroupHeartbeatEvery;
    // The reader times out only with --count or --until-end.
    const Duration timeout = options_.count || options_.until_end ? session_.timeout() : Duration::max();
    const bool in_time = AwaitReader(session_, output_, timeout, [&] {
      output_.TakeOffsets();
      if (SystemClock().Now() >= heartbeat_at) {
        refused = Heartbeat();
        heartbeat_at = SystemClock().Now() + kGroupHeartbeatEvery;
      }
      return !refused.ok() || output_.UnreadRecords() == 0;
    });
    GiveReaderGrace(session_, output_, [this] { output_.TakeOffsets(); });
    if (output_.UnreadRecords() == 0) request_.set_done(answer.token());
    return in_time ? refused : ReaderTimedOut();
  }

  // OK also after a transient error, and after the session has expired: the next Poll begins a new one.
  client::Error Heartbeat() {
    v1::HeartbeatRequest request;
    request.set_group(options_.group);
    request.set_member(request_.member());
    v1::HeartbeatResponse response;
    const client::Error error = session_.Call(request, &response, {.timeout = kGroupHeartbeatEvery});
    return error.retry() == client::Retry::kNever && error.code() != client::ErrorCode::kNotFound ? error : client::Error();
  }

  client::Error FindEnds() {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const int32_t count, session_.client().PartitionCount(options_.topic));
    for (int32_t partition = 0; partition < count;) {
      v1::ListOffsetsRequest request;
      for (; partition < count && request.items_size() < kListOffsetsItemsMax; ++partition) {
        v1::ListOffsetsItem& item = *request.add_items();
        item.mutable_topic()->set_name(options_.topic);
        item.set_partition(partition);
      }
      v1::ListOffsetsResponse response;
      if (client::Error error = session_.Call(request, &response); !error.ok()) return error;
      for (const v1::ListOffsetsResult& result : response.results()) {
        if (result.has_error()) return client::Error::From(result.error());
        ends_[result.offsets().partition()] = result.offsets();
      }
    }
    return {};
  }

  // Poll does not name a member's partitions, so the group is asked.
  client::Result<bool> AtEnd(bool timed_out) {
    v1::GetGroupRequest request;
    request.set_group(options_.group);
    v1::GetGroupResponse group;
    if (client::Error error = session_.Call(request, &group); !error.ok()) return error;
    bool has_partitions = false;
    bool behind = false;
    for (const v1::GroupPartition& partition : group.partitions()) {
      if (partition.member() != request_.member()) continue;
      const v1::PartitionOffsets& ends = ends_[partition.partition()];
      has_partitions = true;
      behind |= std::max(partition.offset(), ends.log_start_offset()) < ends.high_watermark();
    }
    if (has_partitions && !behind) return true;
    if (timed_out) return EndNotReached(session_, options_, has_partitions);
    return false;
  }

  Session& session_;
  const GroupConsumeOptions& options_;
  TrackedOutput& output_;
  v1::PollRequest request_;
  std::map<int32_t, v1::PartitionOffsets> ends_;  // with --until-end
};

}  // namespace

client::Error ConsumeByPolling(Session& session, const GroupConsumeOptions& options, TrackedOutput& output) {
  PollingMember member(session, options, output);
  const client::Error failed = member.Run();
  const client::Error left = member.Leave();
  return failed.ok() ? left : failed;
}

}  // namespace flotilla::cli
