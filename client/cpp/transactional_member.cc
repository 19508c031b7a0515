#include "client/cpp/transactional_member.h"

#include <algorithm>
#include <condition_variable>
#include <mutex>
#include <utility>

#include "client/cpp/broker_round.h"
#include "client/cpp/group_support.h"

namespace flotilla::client {
namespace {

constexpr int32_t kPollWaitMs = 1000;
constexpr Duration kPollRetryPause = std::chrono::milliseconds(200);
constexpr Duration kLeaveCallTimeout = std::chrono::seconds(5);
constexpr int kHeartbeatsPerSession = 5;

}  // namespace

TransactionalMember::TransactionalMember(Client& client, const ProcessOptions& options)
    : client_(client), options_(options), member_(NewRequestId()), polled_at_(client.clock().Now()) {
  request_.set_group(options.group);
  for (const std::string& topic : options.topics) request_.add_topics(topic);
  request_.set_member(member_);
  request_.set_instance(options.instance);
  request_.set_max_wait_ms(kPollWaitMs);
  request_.set_max_records(options.records_max);
  *request_.mutable_start() = PositionOf(options.start);
  request_.set_session_ms(static_cast<int32_t>(group_support::Millis(options.session)));
  request_.set_receive_bytes_max(ReceiveBytesMax(client.options().connection));
  request_.set_transactional(true);
}

// If a call fails here, the member stays until its session times out.
// NOLINTNEXTLINE(bugprone-exception-escape): Client reads its TLS keys only after it has checked that the result is ok
TransactionalMember::~TransactionalMember() {
  if (!heartbeats_.joinable()) return;
  heartbeats_.request_stop();
  // The last poll is repeated without records, so that an uncommitted batch does not count as a lost delivery.
  request_.set_paused(true);
  request_.set_max_wait_ms(0);
  v1::PollResponse empty;
  if (!client_.Call(request_, &empty, {.timeout = kLeaveCallTimeout}).ok() || !options_.instance.empty()) return;
  v1::LeaveGroupRequest leave;
  leave.set_group(options_.group);
  leave.set_member(member_);
  leave.set_done(empty.token());
  v1::LeaveGroupResponse left;
  (void)client_.Call(leave, &left, {.timeout = kLeaveCallTimeout});
}

Result<v1::PollResponse> TransactionalMember::Poll() {
  const MonotonicTime start = client_.clock().Now();
  polled_at_ = start;
  request_.set_done(token_);
  v1::PollResponse response;
  if (Error error = client_.Call(request_, &response); !error.ok()) {
    if (!failing_since_) failing_since_ = start;
    if (GivesUp(error)) return error;
    std::this_thread::sleep_for(kPollRetryPause);
    return v1::PollResponse();
  }
  failing_since_.reset();
  polled_at_ = client_.clock().Now();
  token_ = response.token();
  if (!heartbeats_.joinable()) {
    heartbeats_ = std::jthread([this](const std::stop_token& stop) { SendHeartbeats(stop); });
    (void)MeetBrokers(client_);  // for failover; the bootstrap addresses work without it
  }
  ReportNotices(response);
  return response;
}

v1::CommitRequest TransactionalMember::CommitRequest() const {
  v1::CommitRequest request;
  request.set_group(options_.group);
  request.set_member(member_);
  request.set_done(token_);
  return request;
}

bool TransactionalMember::GivesUp(const Error& error) {
  if (!WorthAnotherAttempt(error, /*idempotent=*/true) || !heartbeats_.joinable()) return true;
  const MonotonicTime now = client_.clock().Now();
  return options_.give_up_after != Duration::zero() && now - failing_since_.value_or(now) >= options_.give_up_after;
}

// Each response repeats the notices that still hold.
void TransactionalMember::ReportNotices(const v1::PollResponse& response) {
  if (!options_.on_notice) return;
  std::vector<std::string> messages;
  for (const v1::PollNotice& notice : response.notices()) {
    messages.push_back(notice.message());
    if (std::ranges::find(last_notices_, notice.message()) == last_notices_.end()) options_.on_notice(group_support::NoticeOf(notice));
  }
  last_notices_ = std::move(messages);
}

void TransactionalMember::SendHeartbeats(const std::stop_token& stop) {
  const Duration interval = std::max<Duration>(options_.session / kHeartbeatsPerSession, std::chrono::seconds(1));
  v1::HeartbeatRequest request;
  request.set_group(options_.group);
  request.set_member(member_);
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any sleep;
  while (!sleep.wait_for(lock, stop, interval, [&stop] { return stop.stop_requested(); })) {
    // A poll renews the session too, and a body that hangs has to lose its partitions.
    const Duration since_poll = client_.clock().Now() - polled_at_.load();
    if (since_poll < interval || since_poll > options_.handling_max) continue;
    v1::HeartbeatResponse response;
    (void)client_.Call(request, &response, {.timeout = interval});  // after an expiry the next poll rejoins
  }
}

}  // namespace flotilla::client
