#include "server/partition/tiering/tiering.h"

#include <glog/logging.h>

#include <algorithm>
#include <functional>
#include <utility>

namespace flotilla::partition {
namespace {

constexpr Duration kTieringRetryAfter = std::chrono::seconds(2);
// Limits of an upload's size and interval while a disk is nearly full. Lower ones would flood the store with tiny objects.
constexpr uint64_t kLowSpaceUploadBytes = limits::kMiB;
constexpr int64_t kLowSpaceUploadIntervalMillis = 10'000;

}  // namespace

void Tiering::OnTick() {
  if (context_.config.tiering == nullptr) return;
  const raft::StateMachine::Leadership& leadership = context_.machine.leadership();
  const Term led = leadership.role == raft::Role::kLeader && leadership.surely ? leadership.term : Term{};
  if (led != leading_.term) leading_ = {.term = led};
  if (led == Term{} || context_.machine.has_compaction_state()) return;
  const bool upload_due = UploadDue();
  const bool deletion_due = DeletionDue();
  if (!idle() || !MayUseStore()) return;
  if (Begin(Task::kDescribe, DescriptionDue())) return Describe();
  if (Begin(Task::kEvict, EvictionDue())) return Evict();
  if (Begin(Task::kDelete, deletion_due)) return Delete();
  if (Begin(Task::kUpload, upload_due)) return Upload();
}

bool Tiering::EvictBefore(Offset end) {
  leading_.evict_before = std::max(leading_.evict_before, end);
  const TieringConfig* config = context_.config.tiering.get();
  return config != nullptr && !config->paused && MayUseStore() && attempts(Task::kEvict).problem.ok();
}

Status Tiering::problem() const {
  const std::optional<DamagedRead>& damaged = context_.damaged_read;
  if (damaged && damaged->offset >= context_.machine.log_start()) return damaged->status;
  Status all;
  for (const Attempts& task : leading_.attempts) {
    if (task.problem.ok() || all.message() == task.problem.message()) continue;
    all = all.ok() ? task.problem : Status(all.reason(), std::string(all.message()) + "; " + std::string(task.problem.message()));
  }
  return all;
}

Duration Tiering::waiting_for() const { return leading_.waiting_since ? now() - *leading_.waiting_since : Duration::zero(); }

// --- Jobs

bool Tiering::MayUseStore() const { return context_.around.remote != nullptr && context_.around.remote->store().leased(); }

bool Tiering::Begin(Task task, bool due) {
  if (!due && (task != Task::kEvict || !AwaitsReplacement())) attempts(task).problem = {};
  if (!due || now() < attempts(task).retry_at) return false;
  CHECK(idle());
  CHECK_NE(leading_.term, Term{});
  running_ = {.task = task, .term = leading_.term};
  return true;
}

bool Tiering::End(const Status& status) {
  const Running ended = *std::exchange(running_, std::nullopt);
  if (ended.term != leading_.term || ended.term != context_.handle.term()) return false;
  Attempts& task = attempts(ended.task);
  LOG_IF(WARNING, !status.ok() && task.problem.ok()) << "tiering_failed group=" << context_.around.group << " reason=\"" << status << '"';
  task.problem = status;
  if (!status.ok()) task.retry_at = now() + kTieringRetryAfter;
  return status.ok();
}

// A proposal that fails leaves its object in the store, because the entry may still be committed.
void Tiering::Propose(Bytes payload) {
  CHECK(idle());
  CHECK_EQ(leading_.term, context_.handle.term());
  const Result<LogIndex> index = context_.handle.Propose({.kind = storage::EntryKind::kControl, .payload = std::move(payload)}, 0, *this);
  proposing_ = index.ok();
  if (!index.ok()) OnProposal(0, index.status(), {});
}

void Tiering::OnProposal(uint64_t /*token*/, const Status& status, const storage::EntryHeader& /*header*/) {
  proposing_ = false;
  if (status.ok()) return;
  leading_.uploaded_bytes.reset();
  for (Attempts& task : leading_.attempts) task.retry_at = now() + kTieringRetryAfter;
}

// --- Descriptions

bool Tiering::DescriptionDue() const {
  const TieringConfig& config = *context_.config.tiering;
  const std::optional<tier::StoredDescription>& stored = leading_.described;
  if (!config.stores_description) return false;
  if (!stored || stored->topic != config.topic || stored->deleted != context_.config.shelved || stored->holes != config.holes) return true;
  // Retention moves the log start offset all the time, so it may be as late as the records.
  const int64_t age_ms = (now() - leading_.described_at) / std::chrono::milliseconds(1);
  return stored->log_start != context_.machine.log_start() && age_ms >= config.upload_interval_ms;
}

void Tiering::Describe() {
  const TieringConfig& config = *context_.config.tiering;
  const tier::StoredDescription description{
      .topic = config.topic, .deleted = context_.config.shelved, .holes = config.holes, .log_start = context_.machine.log_start()};
  leading_.described.reset();  // a request that fails may still store its object
  context_.around.remote->Maintain(
      [objects = *context_.Objects(), name = tier::DescriptionName(leading_.term, ++leading_.descriptions),
       description]() -> Result<tier::StoredDescription> {
        FLOTILLA_RETURN_IF_ERROR(objects.Describe(name, description));
        return description;
      },
      WhileAlive(alive_, std::bind_front(&Tiering::OnDescribed, this)));
}

void Tiering::OnDescribed(const Result<tier::StoredDescription>& stored) {
  if (!End(stored.status())) return;
  leading_.described = *stored;
  leading_.described_at = now();
}

// --- Uploads

Offset Tiering::UploadFrom() const { return std::max(context_.machine.manifest().uploaded_end().offset, context_.machine.log_start()); }

Offset Tiering::UploadEnd() const { return std::min(context_.machine.last_stable_offset(), context_.machine.batches_end()); }

std::optional<uint64_t> Tiering::WaitingBytes() const {
  if (!leading_.uploaded_bytes) return std::nullopt;
  return context_.machine.applied_bytes() - *leading_.uploaded_bytes;
}

bool Tiering::UploadDue() {
  const PartitionMachine& machine = context_.machine;
  const TieringConfig& config = *context_.config.tiering;
  if (std::max(UploadFrom(), leading_.gaps_end) >= UploadEnd() || config.paused) {
    if (UploadFrom() >= machine.batches_end()) leading_.uploaded_bytes = machine.applied_bytes();
    leading_.waiting_since.reset();
    return false;
  }
  if (!leading_.waiting_since) leading_.waiting_since = now();
  const std::optional<uint64_t> waiting = WaitingBytes();
  const int64_t waited_ms = waiting_for() / std::chrono::milliseconds(1);
  if (waited_ms >= config.upload_interval_ms) return true;
  if (context_.around.remote == nullptr) return false;
  if (!waiting || *waiting >= context_.around.remote->options().object_bytes) return true;
  return ShortOfSpace() && (*waiting >= kLowSpaceUploadBytes || waited_ms >= kLowSpaceUploadIntervalMillis);
}

void Tiering::Upload() {
  const PartitionMachine& machine = context_.machine;
  tier::RemoteLog& remote = *context_.around.remote;
  const tier::References& references = machine.manifest().references();
  const Term previous_term = references.empty() ? Term{} : references.back().object.term;
  UploadStart start{.manifest = machine.manifest(), .end = UploadEnd(), .applied_bytes = machine.applied_bytes(), .time = now()};
  UploadJob job{.log = &context_.around.log,
                .group = context_.around.group,
                .objects = *context_.Objects(),
                .from = UploadFrom(),
                .end = start.end,
                .last = machine.applied() + 1,
                .aborted = machine.transactions().AbortedIn(UploadFrom(), start.end),
                .bytes_before = machine.manifest().uploaded_end().bytes_before,
                .object_bytes = remote.options().object_bytes,
                .block_bytes = remote.options().block_bytes,
                .footer = {.object = {.term = previous_term, .random = remote.NewObjectNumber()},
                           .topic = context_.config.tiering->topic,
                           .log_start = machine.log_start(),
                           .groups = machine.manifest().GroupsToFold(remote.options().group_size)}};
  CHECK(!machine.has_compaction_state());
  CHECK_LT(job.from, job.end);
  CHECK_LE(job.end, machine.last_stable_offset());
  remote.Upload(std::move(job), WhileAlive(alive_, std::bind_front(&Tiering::OnUploaded, this, std::move(start))));
}

void Tiering::OnUploaded(const UploadStart& start, const Result<UploadJob::Outcome>& outcome) {
  const Reason reason = outcome.status().reason();
  if (reason == Reason::kDataLoss && !context_.handle.alone()) context_.handle.Fail(outcome.status());
  const bool was_trimmed = reason == Reason::kTrimmed || reason == Reason::kOffsetOutOfRange;
  if (!End(was_trimmed ? Status() : outcome.status()) || was_trimmed) return;
  const std::optional<tier::Reference>& reference = outcome->reference;
  if (AwaitsReplacement()) leading_.oldest_local.reset();
  if (outcome->reached_end) {
    leading_.uploaded_bytes = start.applied_bytes;
  } else if (leading_.uploaded_bytes) {
    const uint64_t bytes = reference->extent.bytes_end() - start.manifest.uploaded_end().bytes_before;
    leading_.uploaded_bytes = std::min(*leading_.uploaded_bytes + bytes, start.applied_bytes);
  }
  if (WaitingBytes() && (outcome->reached_end || *WaitingBytes() < outcome->size_bytes)) leading_.waiting_since = start.time;
  if (reference) return Propose(tier::EncodeManifestChange(start.manifest.ChangeForUpload(*reference)));
  leading_.gaps_end = start.end;
}

// --- Evictions

bool Tiering::ShortOfSpace() const {
  const DiskGate* disks = context_.around.disks;
  return context_.around.remote->short_of_space() || (disks != nullptr && disks->SpareBytes());
}

bool Tiering::AwaitsReplacement() const { return leading_.oldest_local && leading_.oldest_local->end > UploadFrom(); }

EvictionRule Tiering::RuleOfEviction() const {
  const TieringConfig& config = *context_.config.tiering;
  const tier::Boundary& uploaded = context_.machine.manifest().uploaded_end();
  if (ShortOfSpace()) return {.end = uploaded.offset};
  EvictionRule rule{.end = leading_.evict_before};
  if (config.local_retention_ms >= 0) {
    // An early eviction loses nothing, so any append time is believed. The time index covers a clock that was ahead.
    rule.appended_until_ms = context_.around.clock.WallMillis() - config.local_retention_ms;
    rule.end = std::max(rule.end, retention_.EndOfOlderThan(config.local_retention_ms));
  }
  if (config.local_retention_bytes >= 0) {
    const uint64_t bytes_end = uploaded.bytes_before + WaitingBytes().value_or(0);
    rule.bytes_end = bytes_end - std::min(bytes_end, static_cast<uint64_t>(config.local_retention_bytes));
  }
  return rule;
}

bool Tiering::EvictionDue() const {
  const Offset local_start = context_.machine.local_start();
  const tier::References& references = context_.machine.manifest().references();
  const auto oldest = tier::FirstEndingAfter(references, local_start);
  if (context_.config.tiering->paused || oldest == references.end()) return false;
  if (oldest->level == 0) return RuleOfEviction().Evicts(oldest->extent);
  // Only the store knows the objects of a group.
  const std::optional<tier::Extent>& known = leading_.oldest_local;
  return !known || local_start < known->first || known->end <= local_start || RuleOfEviction().Evicts(*known);
}

void Tiering::Evict() {
  const PartitionMachine& machine = context_.machine;
  CHECK(!context_.config.tiering->paused);
  context_.around.remote->Maintain(
      EvictionJob{
          .objects = *context_.Objects(), .manifest = machine.manifest(), .local_start = machine.local_start(), .rule = RuleOfEviction()},
      WhileAlive(alive_, std::bind_front(&Tiering::OnVerified, this)));
}

void Tiering::OnVerified(const Result<EvictionJob::Outcome>& outcome) {
  // A verification may outlast the lease.
  if (!End(outcome.status()) || !MayUseStore()) return;
  leading_.oldest_local = outcome->kept;
  const std::optional<EvictionJob::Rewind>& rewind = outcome->rewind;
  if (outcome->verified_end) {
    CHECK(!rewind);
    return Propose(tier::EncodeEviction(*outcome->verified_end));
  }
  if (!rewind) return;
  LOG(WARNING) << "tiering_uploads_again group=" << context_.around.group << " offset=" << rewind->change.end.offset << " reason=\""
               << rewind->damage << '"';
  attempts(Task::kEvict).problem = objects::Prefixed(rewind->damage, "records stay local until they are uploaded again");
  leading_.uploaded_bytes.reset();
  leading_.gaps_end = {};
  // The pause also gives the replacement a later modification time, which S3 counts in seconds.
  for (Attempts& task : leading_.attempts) task.retry_at = now() + kTieringRetryAfter;
  Propose(tier::EncodeManifestChange(rewind->change));
}

// --- Deletions

bool Tiering::DeletionDue() {
  const Offset log_start = context_.machine.log_start();
  if (leading_.delete_before == leading_.deleted_before && log_start > leading_.deleted_before && context_.around.remote != nullptr) {
    leading_.delete_before = log_start;
    leading_.delete_at = now() + context_.around.remote->options().delete_delay;
  }
  return leading_.delete_before > leading_.deleted_before && leading_.delete_at <= now();
}

void Tiering::Delete() {
  CHECK_LE(leading_.delete_before, context_.machine.log_start());
  context_.around.remote->Maintain([objects = *context_.Objects(), log_start = leading_.delete_before,
                                    term = leading_.term] { return objects.DeleteBefore(log_start, term); },
                                   WhileAlive(alive_, std::bind_front(&Tiering::OnDeleted, this)));
}

void Tiering::OnDeleted(const Result<bool>& finished) {
  if (!End(finished.status())) return;
  if (*finished) leading_.deleted_before = leading_.delete_before;
  else attempts(Task::kDelete).retry_at = now() + kTieringRetryAfter;  // uploads get their turn
}

}  // namespace flotilla::partition
