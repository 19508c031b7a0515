// Gives the coordinator runtime access to this node's replica of a partition of system/coordinators. Executor only.
#pragma once

#include <cstdint>
#include <functional>
#include <variant>

#include "server/broker/coordinators/leadership_checks.h"
#include "server/coordinator/runtime/log.h"
#include "server/metadata/metadata_machine.h"

namespace flotilla::broker {

// What the coordinators of a node need. Everything outlives them.
struct CoordinatorSurroundings {
  raft::Executor& executor;
  const TickClock& time;
  const metadata::MetadataMachine& metadata;
  Replicas& replicas;
  Dispatcher& dispatcher;
  LeadershipChecks& leadership;

  const metadata::Image& image() const { return *metadata.image(); }
};

class CoordinatorLog final : public coordinator::Log, private AttemptSink, private partition::TrimSink {
 public:
  CoordinatorLog(const CoordinatorSurroundings& around, GroupId group)
      : around_(around), partition_(*around.image().groups.Find(group)), group_(group) {}
  ~CoordinatorLog() override;

  Result<Term> LeaderTerm() const override;
  void ConfirmLeadership(Term term, Then then) override { around_.leadership.Confirm(group_, term, std::move(then)); }
  void Read(std::optional<Offset> from, std::function<void(const Result<Page>&)> then) override;
  Status Append(const v1::RecordSet& records, Offset expected, Then then) override;
  void Cancel() override;
  Offset start() const override;
  bool Trim(Offset log_start) override;
  void Post(std::function<void()> task) override { around_.executor.Post(std::move(task)); }

 private:
  using OnAnswer = std::function<void(const AttemptAnswer&)>;

  void Start(Attempt::Operation operation, OnAnswer then);
  void OnAttempt(uint64_t token, AttemptAnswer answer) override;
  void OnTrimmed(uint64_t token, const Status& status, Offset log_start_offset) override;

  const CoordinatorSurroundings around_;
  const metadata::PartitionKey partition_;
  const GroupId group_;
  uint64_t ticket_ = 0;  // of the attempt in flight
  uint64_t token_ = 0;   // answers with other tokens are stale
  OnAnswer on_answer_;
  bool trimming_ = false;
};

}  // namespace flotilla::broker
