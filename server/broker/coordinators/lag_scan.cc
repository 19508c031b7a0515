#include "server/broker/coordinators/lag_scan.h"

namespace flotilla::broker {
namespace {

constexpr Duration kLagReadTimeout = std::chrono::seconds(1);
// Limits the work of one tick, so that a scan of many partitions does not block the executor.
constexpr size_t kRequestsPerTick = 20;
// The offsets, the timestamps, and the timestamps again if a trim happened in between.
constexpr int kRoundsMax = 3;

}  // namespace

Status CheckHasLeader(const metadata::Image& image, const LeaderTable& leaders, const groups::PartitionId& partition) {
  const metadata::PartitionKey key{.topic = partition.topic, .partition = partition.partition};
  FLOTILLA_ASSIGN_OR_RETURN(const GroupId group, GroupOf(image, key));
  const Leader leader = leaders.Of(group);
  return leader.node.value() != 0 ? Status() : LeaderIsElsewhere(image, key, leader);
}

void LagScan::Begin(std::vector<Position> positions) {
  positions_ = std::move(positions);
  rounds_ = 1;
  DropUnusedPartitions();
  for (const auto& [partition, seen] : seen_) requests_.push_back({.partition = partition, .record = {}});
}

void LagScan::Run(std::vector<Position> positions, std::function<void()> done) {
  Begin(std::move(positions));
  done_ = std::move(done);
  ContinueRun();
}

void LagScan::ContinueRun() {
  while (waiting_.empty()) {
    if (Step()) return std::exchange(done_, nullptr)();
  }
}

bool LagScan::Step() {
  if (requests_.empty()) {
    if (!waiting_.empty()) return false;
    if (rounds_ < kRoundsMax) requests_ = AgesWanted();
    rounds_ = requests_.empty() ? 0 : rounds_ + 1;
  }
  SendRequests();
  return !running();
}

const LagScan::LogBounds* LagScan::Find(const groups::PartitionId& partition) const {
  const auto found = seen_.find(partition);
  return found == seen_.end() ? nullptr : &found->second;
}

void LagScan::DropUnusedPartitions() {
  std::map<groups::PartitionId, LogBounds> kept;
  for (const Position& position : positions_) {
    LogBounds& seen = kept[position.partition];
    const auto before = seen_.find(position.partition);
    if (before == seen_.end()) continue;
    seen.known = before->second.known;
    seen.log_start = before->second.log_start;
    seen.end = before->second.end;
    seen.high_watermark = before->second.high_watermark;
    const std::optional<Offset> next = seen.NextOf(position.next);
    const auto age = next ? before->second.appended_at_ms.find(*next) : before->second.appended_at_ms.end();
    if (age != before->second.appended_at_ms.end()) seen.appended_at_ms.insert(*age);
  }
  seen_ = std::move(kept);
}

std::vector<LagScan::OffsetRequest> LagScan::AgesWanted() const {
  std::map<std::pair<groups::PartitionId, Offset>, OffsetRequest> wanted;  // positions may be equal
  for (const Position& position : positions_) {
    const LogBounds& seen = seen_.at(position.partition);
    const std::optional<Offset> next = seen.NextOf(position.next);
    if (next && !seen.appended_at_ms.contains(*next))
      wanted[{position.partition, *next}] = {.partition = position.partition, .record = next};
  }
  std::vector<OffsetRequest> requests;
  requests.reserve(wanted.size());
  for (const auto& [record, request] : wanted) requests.push_back(request);
  return requests;
}

void LagScan::SendRequests() {
  const Caller self{.principal = "", .address = "", .deadline = time_.clock().Now() + kLagReadTimeout};
  for (size_t i = 0; (done_ || i < kRequestsPerTick) && !requests_.empty(); ++i) {
    const OffsetRequest request = requests_.back();
    requests_.pop_back();
    if (!CheckHasLeader(*metadata_.image(), leaders_, request.partition).ok()) continue;
    const uint64_t token = next_token_++;
    waiting_.emplace(token, request);
    ReadCall call{.partition = {.topic = request.partition.topic, .partition = request.partition.partition},
                  .start = partition::Latest{},
                  .max_bytes = 1,
                  .deadline = time_.In(kLagReadTimeout)};
    if (request.record) {
      call.start = *request.record;
      reads_.Fetch(call, self, token, *this);
    } else {
      reads_.Locate(call, self, token, *this);
    }
  }
}

void LagScan::OnRead(uint64_t token, ReadAnswer answer) {
  const auto at = waiting_.find(token);
  if (at == waiting_.end()) return;
  const OffsetRequest request = at->second;
  waiting_.erase(at);
  Learn(request, answer);
  if (done_) ContinueRun();
}

void LagScan::Learn(const OffsetRequest& request, const ReadAnswer& answer) {
  const bool trimmed = answer.status.reason() == Reason::kOffsetOutOfRange;
  if (!answer.status.ok() && !trimmed) return;
  LogBounds& seen = seen_.at(request.partition);
  const partition::FetchResult& read = answer.result;
  // A shorter log has other records at these offsets.
  if (read.last_stable_offset() < seen.end) seen.appended_at_ms.clear();
  seen.known = seen.answered = true;
  seen.log_start = read.log_start_offset;
  seen.end = read.last_stable_offset();
  seen.high_watermark = read.high_watermark;
  if (request.record && !trimmed && FoundOnlyGap(read)) seen.in_last_gap.insert(*request.record);
  if (request.record && !read.batches.empty()) seen.appended_at_ms[*request.record] = read.batches.front().header.append_timestamp_ms;
}

}  // namespace flotilla::broker
