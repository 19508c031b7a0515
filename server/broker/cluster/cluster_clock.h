// The clock for append times and retention: this machine's clock, or the majority's if this one is wrong.
//
//   ClusterClock clock(machine_clock);
//   clock.AddSample(NodeId{2}, reported_ms, took);      // a node reported its time
//   clock.Judge(nodes);                        // ... of so many
//   clock.WallMillis()                         // right, if most clocks are
//
// A clock step while the process runs is ignored until other nodes confirm it, because the earlier time may have been right. Records
// appended under an unconfirmed clock have doubtful append times (partition::ClockWitness), and retention does not delete them by those
// times.
//
// Executor only. ClockWatch asks the other nodes.
#pragma once

#include <cstdint>
#include <limits>
#include <map>
#include <vector>

#include "server/broker/service/member_context.h"
#include "server/partition/context.h"

namespace flotilla::broker {

struct ClockVerdict {
  enum class Kind : uint8_t {
    kNotKnown,  // too few nodes responded
    kAgreed,    // most clocks show the same
    kDisputed,  // they do not
  };
  Kind kind = Kind::kNotKnown;
  // kAgreed: how far most are ahead of this one; 0: it is one of them.
  int64_t ahead_ms = 0;
  bool operator==(const ClockVerdict&) const = default;
};
// `others_ahead_ms`: how far the clocks of other nodes are ahead, of `nodes` in all. Pure.
ClockVerdict CompareClocks(std::vector<int64_t> others_ahead_ms, size_t nodes);

class ClusterClock final : public Clock, public partition::ClockWitness {
 public:
  // `machine` outlives this.
  explicit ClusterClock(const Clock& machine) : machine_(machine) {}

  MonotonicTime Now() const override { return machine_.Now(); }
  int64_t WallMillis() const override;
  int64_t DoubtfulUntilMs() const override { return sure_ ? doubtful_until_ms_ : std::numeric_limits<int64_t>::max(); }

  // `took` is the round-trip time.
  void AddSample(NodeId node, int64_t reported_ms, Duration took);
  // Compares the clocks. Stale samples are ignored.
  void Judge(size_t nodes);
  // Whether most clocks agree is known.
  bool judged() const { return sure_ || disputed_; }

 private:
  struct Sample {
    int64_t ahead_ms = 0;
    MonotonicTime at;
  };
  int64_t ReadMachine() const;

  const Clock& machine_;
  mutable std::map<NodeId, Sample> samples_;
  mutable int64_t correction_ms_ = 0;
  mutable int64_t seen_wall_ms_ = 0;  // at the last reading
  mutable MonotonicTime seen_at_;
  mutable bool seen_ = false;
  bool sure_ = false;
  bool disputed_ = false;
  int64_t doubtful_until_ms_ = kNoTimestamp;
};

// Exchanges clock readings with the live nodes.
class ClockWatch final : public CallService {
 public:
  // `clock` outlives this.
  ClockWatch(const MemberContext& member, ClusterClock& clock);
  void Tick() override;

 private:
  void Ask(const metadata::Node& node);

  const MemberContext member_;
  ClusterClock& clock_;
  raft::Tick ask_at_ = 0;
};

}  // namespace flotilla::broker
