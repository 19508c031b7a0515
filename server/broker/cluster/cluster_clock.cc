#include "server/broker/cluster/cluster_clock.h"

#include <glog/logging.h>

#include <algorithm>
#include <cstdlib>
#include <string>

#include "flotilla/v1/cluster.pb.h"
#include "proto/methods.h"

namespace flotilla::broker {
namespace {

// Clocks within this distance count as agreeing.
constexpr int64_t kToleranceMillis = 1000;
// A larger jump against the monotonic clock between two readings is a clock step.
constexpr int64_t kJumpMillis = 500;
constexpr Duration kAskEvery = std::chrono::seconds(10);
constexpr Duration kAskEveryUntilJudged = std::chrono::seconds(1);
constexpr Duration kAnswerMax = std::chrono::seconds(1);
constexpr Duration kHeardFor = std::chrono::seconds(35);

int64_t Millis(Duration duration) { return duration / std::chrono::milliseconds(1); }

}  // namespace

ClockVerdict CompareClocks(std::vector<int64_t> others_ahead_ms, size_t nodes) {
  std::vector<int64_t> clocks = std::move(others_ahead_ms);
  clocks.push_back(0);
  std::sort(clocks.begin(), clocks.end());
  const size_t majority = nodes / 2 + 1;
  size_t begin = 0;  // of the largest number of clocks that show the same
  size_t most = 0;
  for (size_t first = 0, end = 0; first < clocks.size(); ++first) {
    while (end < clocks.size() && clocks[end] - clocks[first] <= kToleranceMillis) ++end;
    if (end - first <= most) continue;
    most = end - first;
    begin = first;
  }
  if (most >= majority) {
    const bool own = clocks[begin] <= 0 && clocks[begin + most - 1] >= 0;
    return {.kind = ClockVerdict::Kind::kAgreed, .ahead_ms = own ? 0 : clocks[begin + most / 2]};
  }
  const size_t silent = nodes - std::min(nodes, clocks.size());
  return {.kind = most + silent >= majority ? ClockVerdict::Kind::kNotKnown : ClockVerdict::Kind::kDisputed};
}

int64_t ClusterClock::ReadMachine() const {
  const MonotonicTime now = machine_.Now();
  const int64_t wall_ms = machine_.WallMillis();
  const int64_t jump_ms = seen_ ? wall_ms - seen_wall_ms_ - Millis(now - seen_at_) : 0;
  seen_ = true;
  seen_wall_ms_ = wall_ms;
  seen_at_ = now;
  if (std::abs(jump_ms) > kJumpMillis) {
    LOG(WARNING) << "clock_was_set by_ms=" << jump_ms;
    correction_ms_ -= jump_ms;
    samples_.clear();  // they were compared with another clock
  }
  return wall_ms;
}

int64_t ClusterClock::WallMillis() const {
  const int64_t wall_ms = ReadMachine();
  return wall_ms + correction_ms_;
}

void ClusterClock::AddSample(NodeId node, int64_t reported_ms, Duration took) {
  samples_[node] = {.ahead_ms = reported_ms + Millis(took) / 2 - ReadMachine(), .at = Now()};
}

void ClusterClock::Judge(size_t nodes) {
  const int64_t before_ms = WallMillis();
  std::erase_if(samples_, [this](const auto& row) { return Now() - row.second.at > kHeardFor; });
  std::vector<int64_t> ahead;
  ahead.reserve(samples_.size());
  for (const auto& [node, heard] : samples_) ahead.push_back(heard.ahead_ms);
  const ClockVerdict verdict = CompareClocks(std::move(ahead), nodes);
  if (verdict.kind == ClockVerdict::Kind::kNotKnown) return;
  const bool agreed = verdict.kind == ClockVerdict::Kind::kAgreed;
  const int64_t correction_ms = agreed ? verdict.ahead_ms : 0;
  // The same correction is measured a little differently each time.
  const bool moves = correction_ms == 0 ? correction_ms_ != 0 : std::abs(correction_ms - correction_ms_) > kToleranceMillis;
  LOG_IF(WARNING, moves || disputed_ == agreed) << "cluster_clock agreed=" << agreed << " ahead_ms=" << correction_ms;
  const bool forward = moves && correction_ms - correction_ms_ > kToleranceMillis;
  if (moves) correction_ms_ = correction_ms;
  // What was appended while clocks were not right may claim to be older than it is.
  if (agreed && (disputed_ || forward)) doubtful_until_ms_ = std::max(doubtful_until_ms_, before_ms);
  disputed_ = !agreed;
  sure_ = agreed;
}

// --- The other nodes

ClockWatch::ClockWatch(const MemberContext& member, ClusterClock& clock) : member_(member), clock_(clock) {
  // The broker answers clients itself, with the full information.
  using InfoCall = Call<v1::GetServerInfoRequest, v1::GetServerInfoResponse>;
  member_.board.RegisterCall<InfoCall>([this](const InfoCall& call) {
    v1::GetServerInfoResponse response;
    response.set_node_id(static_cast<int32_t>(member_.self.value()));
    response.set_time_ms(member_.time.clock().WallMillis());
    call.Respond(response);
  });
}

void ClockWatch::Tick() {
  (void)clock_.WallMillis();  // notices soon when the clock is set
  if (ask_at_ > member_.time.now() || !member_.image().cluster) return;
  const std::vector<const metadata::Node*> living = member_.image().LivingNodes();
  clock_.Judge(living.size());
  ask_at_ = member_.time.In(clock_.judged() ? kAskEvery : kAskEveryUntilJudged);
  for (const metadata::Node* node : living) {
    if (node->id != member_.self) Ask(*node);
  }
}

void ClockWatch::Ask(const metadata::Node& node) {
  member_.board.CallNode(node, {.method = PathOf<v1::GetServerInfoRequest>(), .timeout = kAnswerMax},
                         [this, id = node.id, asked = clock_.Now()](const NodeResponse& response) {
                           const Duration took = clock_.Now() - asked;
                           const Result<v1::GetServerInfoResponse> info = Decoded<v1::GetServerInfoResponse>(response.bytes);
                           if (!info.ok() || took >= kAnswerMax) return;
                           clock_.AddSample(id, info->time_ms(), took);
                           if (!clock_.judged()) clock_.Judge(member_.image().LivingNodes().size());
                         });
}

}  // namespace flotilla::broker
