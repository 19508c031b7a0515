// The leader's part of tiered storage: it uploads records, evicts them from the local logs, and deletes expired objects.
// It has one job or proposal in flight at a time. The safety rules are in ../tier/README.md.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>

#include "server/partition/context.h"
#include "server/partition/retention/retention.h"
#include "server/partition/tiering/tier_jobs.h"

namespace flotilla::partition {

class Tiering final : private raft::ProposalSink {
 public:
  // References outlive this.
  Tiering(Context& context, const Retention& retention) : context_(context), retention_(retention) {}

  void OnTick();
  bool idle() const { return !running_ && !proposing_; }
  // Evicts the uploaded records before `end`, whatever the local retention. Returns false if this replica cannot evict now.
  bool EvictBefore(Offset end);

  // --- valid on the leader
  // Why the last attempts of the tasks that are still due have failed; or a damaged object, until it is read, replaced or trimmed.
  Status problem() const;
  // How long records have been waiting for their upload.
  Duration waiting_for() const;

 private:
  // In the order of their priority.
  enum class Task : uint8_t { kDescribe, kEvict, kDelete, kUpload };
  struct Attempts {
    Status problem;
    MonotonicTime retry_at = MonotonicTime::min();
  };
  // What a leader knows during one term.
  struct Leading {
    Term term;
    std::array<Attempts, 4> attempts = {};
    // PartitionMachine::applied_bytes() at the uploaded end. Nothing: unknown, because there is a backlog.
    std::optional<uint64_t> uploaded_bytes = {};
    std::optional<MonotonicTime> waiting_since = {};
    Offset gaps_end = {};  // from the uploaded end up to here there is no batch
    Offset evict_before = {};
    std::optional<tier::Extent> oldest_local = {};  // the object at the local start
    Offset deleted_before = {};
    Offset delete_before = {};  // the log start offset of a delay before `delete_at`
    MonotonicTime delete_at = {};
    std::optional<tier::StoredDescription> described = {};  // the last that is known to be stored
    MonotonicTime described_at = {};
    uint64_t descriptions = 0;
  };
  // The partition when an upload began.
  struct UploadStart {
    tier::Manifest manifest;
    Offset end;
    uint64_t applied_bytes = 0;
    MonotonicTime time;
  };

  MonotonicTime now() const { return context_.around.clock.Now(); }
  Attempts& attempts(Task task) { return leading_.attempts.at(static_cast<size_t>(task)); }
  bool MayUseStore() const;
  // False: the task is not due, or waits for its retry.
  bool Begin(Task task, bool due);
  // Ends the job. False: it has failed, or its term is over.
  bool End(const Status& status);
  void Propose(Bytes payload);
  void OnProposal(uint64_t token, const Status& status, const storage::EntryHeader& header) override;

  bool DescriptionDue() const;
  void Describe();
  void OnDescribed(const Result<tier::StoredDescription>& stored);

  Offset UploadFrom() const;
  Offset UploadEnd() const;
  std::optional<uint64_t> WaitingBytes() const;
  bool UploadDue();
  void Upload();
  void OnUploaded(const UploadStart& start, const Result<UploadJob::Outcome>& outcome);

  // Whether this node's disk, or another one that replicates its writes, is nearly full.
  bool ShortOfSpace() const;
  // Whether the object at the local start was found damaged, and its records are not uploaded again yet.
  bool AwaitsReplacement() const;
  EvictionRule RuleOfEviction() const;
  bool EvictionDue() const;
  void Evict();
  void OnVerified(const Result<EvictionJob::Outcome>& outcome);

  bool DeletionDue();
  void Delete();
  void OnDeleted(const Result<bool>& finished);

  Context& context_;
  const Retention& retention_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  Leading leading_;
  struct Running {
    Task task;
    Term term;
  };
  std::optional<Running> running_;
  bool proposing_ = false;
};

}  // namespace flotilla::partition
