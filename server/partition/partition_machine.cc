#include "server/partition/partition_machine.h"

#include <glog/logging.h>

#include <algorithm>
#include <utility>

#include "server/partition/topic_mode.h"
#include "server/partition/transactions/transaction_marker.h"
#include "storage/base/coding.h"

namespace flotilla::partition {
namespace {

constexpr uint8_t kTrimVersion = 1;
constexpr uint8_t kCheckpointVersion = 1;
constexpr uint8_t kCheckpointWithKeysVersion = 2;
constexpr uint8_t kCheckpointWithKeyModeVersion = 3;
// Precedes the version: the open transactions come first, then a checkpoint of any version.
constexpr char kOpenTransactionsTag = 'T';
// Precedes even that: the mode epoch, unless it is 0.
constexpr char kCheckpointModeEpochTag = 'M';
// Comes first of all: the manifest, once the partition has uploaded an object.
constexpr char kCheckpointManifestTag = 'S';
constexpr char kCheckpointKey[] = "checkpoint";

Status Corrupt(const std::string& what) { return Status(Reason::kCorruptMessage, what + "; the format is unknown"); }

// The oldest that can say it: older programs read what they could have written.
uint8_t VersionOf(const Checkpoint& checkpoint) {
  if (checkpoint.key_mode.epoch != 0) return kCheckpointWithKeyModeVersion;
  return checkpoint.compaction ? kCheckpointWithKeysVersion : kCheckpointVersion;
}

KeyPosition PlaceOfRecord(const storage::Entry& entry, const RecordView& record, Offset offset) {
  return {.index = entry.index(), .offset = offset, .deleted = !record.has_value};
}

}  // namespace

Bytes EncodeTrim(Offset log_start) {
  std::string out;
  AppendLittle<uint8_t>(kTrimVersion, &out);
  AppendLittle<uint64_t>(log_start.value(), &out);
  return Bytes(std::move(out));
}

Result<Offset> DecodeTrim(std::string_view payload) {
  ByteReader in(payload);
  const auto version = in.Little<uint8_t>();
  if (version != kTrimVersion) return Corrupt("trim: version " + std::to_string(version) + ", not " + std::to_string(kTrimVersion));
  const Offset log_start{in.Little<uint64_t>()};
  if (!in.ok() || !in.AtEnd()) return Corrupt("trim: " + std::to_string(payload.size()) + " bytes");
  return log_start;
}

Bytes EncodeCheckpoint(const Checkpoint& checkpoint) {
  std::string out;
  if (checkpoint.manifest.used()) {
    out.push_back(kCheckpointManifestTag);
    checkpoint.manifest.EncodeTo(&out);
  }
  if (checkpoint.mode_epoch != 0) {
    out.push_back(kCheckpointModeEpochTag);
    AppendLittle<uint32_t>(checkpoint.mode_epoch, &out);
  }
  if (checkpoint.transactions.used()) {
    out.push_back(kOpenTransactionsTag);
    checkpoint.transactions.EncodeTo(&out);
  }
  const uint8_t version = VersionOf(checkpoint);
  AppendLittle<uint8_t>(version, &out);
  AppendLittle<uint64_t>(checkpoint.applied.value(), &out);
  AppendLittle<uint64_t>(checkpoint.end_offset.value(), &out);
  AppendLittle<uint64_t>(checkpoint.log_start.value(), &out);
  if (version == kCheckpointWithKeyModeVersion) AppendKeyMode(checkpoint.key_mode, &out);
  if (version != kCheckpointVersion) {
    std::string compaction;
    if (checkpoint.compaction) checkpoint.compaction->EncodeTo(&compaction);
    AppendSized(compaction, &out);
  }
  checkpoint.producers.EncodeTo(&out);
  return Bytes(std::move(out));
}

Result<Checkpoint> DecodeCheckpoint(std::string_view bytes, const ProducerLimits& limits) {
  ByteReader in(bytes);
  const auto take_tag = [&in, bytes](char tag) {
    return bytes.substr(bytes.size() - in.remaining()).starts_with(tag) && !in.Take(1).empty();
  };
  FLOTILLA_ASSIGN_OR_RETURN(tier::Manifest manifest, take_tag(kCheckpointManifestTag) ? tier::Manifest::Decode(&in) : tier::Manifest());
  const uint32_t mode_epoch = take_tag(kCheckpointModeEpochTag) ? in.Little<uint32_t>() : 0;
  const bool transactional = take_tag(kOpenTransactionsTag);
  Result<TransactionIndex> transactions = transactional ? TransactionIndex::Decode(&in) : Result<TransactionIndex>(TransactionIndex());
  if (!transactions.ok()) return transactions.status();
  const auto version = in.Little<uint8_t>();
  if (version < kCheckpointVersion || version > kCheckpointWithKeyModeVersion) {
    return Corrupt("checkpoint: version " + std::to_string(version) + ", not 1 to " + std::to_string(kCheckpointWithKeyModeVersion));
  }
  const LogIndex applied{in.Little<uint64_t>()};
  const Offset end_offset{in.Little<uint64_t>()};
  const Offset log_start{in.Little<uint64_t>()};
  Result<KeyMode> key_mode = KeyMode{.stage = version == kCheckpointVersion ? KeyMode::Stage::kOff : KeyMode::Stage::kOn};
  if (version == kCheckpointWithKeyModeVersion) key_mode = TakeKeyMode(&in);
  if (!key_mode.ok()) return key_mode.status();
  const std::string_view compaction_bytes = version == kCheckpointVersion ? std::string_view() : in.TakeSized();
  std::optional<CompactionState> compaction;
  if (!compaction_bytes.empty() || !key_mode->off()) {
    Result<CompactionState> decoded = CompactionState::Decode(compaction_bytes);
    if (!decoded.ok()) return decoded.status();
    compaction = *std::move(decoded);
  }
  Result<ProducerState> producers = ProducerState::Decode(in.Take(in.remaining()), limits);
  if (!in.ok()) return Corrupt("checkpoint: " + std::to_string(bytes.size()) + " bytes");
  if (!producers.ok()) return producers.status();
  return Checkpoint{.applied = applied,
                    .end_offset = end_offset,
                    .log_start = log_start,
                    .producers = *std::move(producers),
                    .compaction = std::move(compaction),
                    .key_mode = *key_mode,
                    .transactions = *std::move(transactions),
                    .mode_epoch = mode_epoch,
                    .manifest = std::move(manifest)};
}

const CompactionState& PartitionMachine::compaction() const {
  static const CompactionState kNeverCompacted;
  return state_.compaction ? *state_.compaction : kNeverCompacted;
}

Offset PartitionMachine::last_stable_offset() const {
  const std::optional<OpenTransaction> oldest = transactions().OldestOpen();
  return oldest ? oldest->first_offset : high_watermark();
}

KeyBounds PartitionMachine::key_bounds() const { return {.log_start = log_start(), .forgotten_end = compaction().forgotten_end()}; }

void PartitionMachine::ResetKeyIndex() {
  keys_.Void();
  if (transactions().used()) keys_.SetCursor({.since_ms = compaction().time_ms()});
}

void PartitionMachine::StartKeyCursor(Offset offset) {
  // While older records are being indexed, the leader's remaining lists could overwrite newer positions.
  if (!key_mode().on()) return ResetKeyIndex();
  keys_.SetCursor({.next = offset});
}

// --- Opening

void PartitionMachine::StartAt(const storage::LogAnchor& anchor) {
  applied_ = anchor.last.index;
  state_ = Checkpoint{
      .applied = applied_, .end_offset = anchor.end_offset, .log_start = anchor.end_offset, .producers = ProducerState(options_.producers)};
  anchor_ = applied_;
  counted_from_ = anchor.end_offset;
  trailing_gap_ = 0;
  bytes_since_checkpoint_ = 0;
  entries_since_checkpoint_ = 0;
  keys_.Void();
  kept_places_.Void();
  if (!began_with_keys_) return;
  state_.compaction.emplace();
  state_.key_mode.stage = KeyMode::Stage::kOn;
}

void PartitionMachine::PlaceAnchor() { anchor_ = std::max(anchor_, std::min(applied_, compaction().compacted().front())); }

void PartitionMachine::OpenKeyCursor(const storage::LogReader& reader, GroupId group) {
  const std::optional<KeyCursor> stored = key_mode().off() ? std::nullopt : KeyIndex::StoredCursor(reader, group);
  if (!stored) return ResetKeyIndex();
  // The cursor may be newer than the checkpoint, and goes on reading the checkpoint's segments.
  keys_.SetCursor({.next = stored->next, .since_ms = std::min(stored->since_ms, compaction().time_ms())});
}

LogIndex PartitionMachine::AppliedOnOpen(const storage::GroupState& state, const storage::LogReader& reader) {
  keys_.Open(reader, state.group);
  StartAt(state.bounds.start);
  const Result<std::optional<Bytes>> row = reader.GetState(state.group, kCheckpointKey);
  if (row.ok() && !row->has_value()) return applied_;
  Result<Checkpoint> checkpoint = row.ok() ? DecodeCheckpoint((*row)->view(), options_.producers) : row.status();
  if (!checkpoint.ok()) {
    // Nothing is lost: it is derived from what is in the log.
    LOG(WARNING) << "a partition's checkpoint cannot be used, its log is read instead group=" << state.group
                 << " reason=" << checkpoint.status();
    return applied_;
  }
  if (checkpoint->applied <= applied_ || !Fits(*checkpoint)) return applied_;
  if (checkpoint->transactions.used()) {
    if (const Status loaded = checkpoint->transactions.LoadRows(reader, state.group); !loaded.ok()) {
      LOG(WARNING) << "a partition's aborted transactions cannot be loaded, its log is read instead group=" << state.group
                   << " reason=" << loaded;
      aborted_rows_stale_ = true;
      return applied_;
    }
  }
  applied_ = checkpoint->applied;
  state_ = *std::move(checkpoint);
  counted_from_ = state_.end_offset;
  if (ever_kept_keys()) {  // the rows go with the checkpoint
    keys_.Open(reader, state.group);
    kept_places_ = {};
  }
  if (transactions().used()) OpenKeyCursor(reader, state.group);
  if (state_.compaction) PlaceAnchor();
  // The log may have been cut since, by a trim or an eviction that is applied again. Only that entry tells which it was.
  return applied_;
}

Status PartitionMachine::Restore(const storage::SnapshotMeta& meta, raft::SnapshotReader& reader) {
  std::string bytes;
  for (uint32_t number = 0; number < reader.chunks(); ++number) {
    const Result<Bytes> chunk = reader.Chunk(number);
    if (!chunk.ok()) return chunk.status();
    bytes.append(chunk->view());
  }
  Result<Checkpoint> checkpoint = DecodeCheckpoint(bytes, options_.producers);
  if (!checkpoint.ok()) return Status(Reason::kDataLoss, "a partition's snapshot: " + std::string(checkpoint.status().message()));
  if (checkpoint->applied < meta.anchor.last.index) {
    return Status(Reason::kDataLoss, "a partition's snapshot ends at index " + std::to_string(checkpoint->applied.value()) +
                                         ", before its anchor " + std::to_string(meta.anchor.last.index.value()));
  }
  if (!Fits(*checkpoint)) {
    return Status(Reason::kDataLoss, "a partition's snapshot has another cleanup policy");
  }
  StartAt(meta.anchor);
  state_.applied = checkpoint->applied;
  // A compacted or tiered log begins after records that are still there.
  const bool has_earlier_records = checkpoint->compaction || checkpoint->manifest.used();
  state_.log_start = has_earlier_records ? checkpoint->log_start : std::max(checkpoint->log_start, meta.anchor.end_offset);
  state_.manifest = std::move(checkpoint->manifest);
  state_.producers = std::move(checkpoint->producers);
  state_.compaction = std::move(checkpoint->compaction);
  state_.key_mode = checkpoint->key_mode;
  state_.mode_epoch = checkpoint->mode_epoch;
  if (checkpoint->transactions.used()) {
    state_.transactions.MarkUsed();
    ResetKeyIndex();
    aborted_rows_stale_ = true;
  }
  observer_.OnAdvanced();
  return {};
}

// --- Applying

void PartitionMachine::Apply(std::span<const storage::Entry> entries, std::vector<storage::StateWrite>* rows) {
  if (!fault_.ok()) return;
  for (const storage::Entry& entry : entries) {
    Status applied = ApplyOne(entry);
    if (!applied.ok()) {
      EnterFault(Status(Reason::kDataLoss, "entry " + std::to_string(entry.index().value()) + " of group " +
                                               std::to_string(entry.header.group.value()) + ": " + std::string(applied.message())));
      return;
    }
  }
  const bool checkpoint = CheckpointDue();
  // Rows of keys first: a checkpoint says that they are there.
  const bool rows_follow = ever_kept_keys() && (checkpoint || keys_.due()) && !keys_.WriteRows(rows);
  if (ever_kept_keys()) kept_places_.WriteRows(rows);
  WriteTransactionRows(checkpoint && !rows_follow, rows);
  if (checkpoint && !rows_follow) {
    rows->push_back({.kind = storage::StateWrite::Kind::kPut, .key = kCheckpointKey, .value = EncodeCheckpoint(state_)});
    bytes_since_checkpoint_ = 0;
    entries_since_checkpoint_ = 0;
    key_mode_changed_ = false;
    ++checkpoints_;
  }
  observer_.OnAdvanced();
}

void PartitionMachine::WriteTransactionRows(bool with_checkpoint, std::vector<storage::StateWrite>* rows) {
  using Kind = storage::StateWrite::Kind;
  if (std::exchange(aborted_rows_stale_, false)) {
    // The stored checkpoint would claim that the rows are complete.
    rows->push_back({.kind = Kind::kDelete, .key = kCheckpointKey, .value = {}});
    rows->push_back({.kind = Kind::kDeletePrefix, .key = std::string(kAbortedRows), .value = {}});
  }
  TransactionIndex& index = state_.transactions;
  if (!index.used()) return;
  index.WriteRows(rows);
  // During a replay, both offsets are ahead of the applied entries.
  if (applied_ == state_.applied) index.DropAbortedBefore(std::max(local_start(), compaction().compaction_point()));
  if (with_checkpoint) index.DeleteDroppedRows(rows);
}

Status PartitionMachine::ApplyOne(const storage::Entry& entry) {
  CHECK_EQ(entry.index(), applied_ + 1);
  switch (entry.header.kind) {
    case storage::EntryKind::kNoop:
    case storage::EntryKind::kConfiguration: break;
    case storage::EntryKind::kGap: ApplyGap(entry.header); break;
    case storage::EntryKind::kData: FLOTILLA_RETURN_IF_ERROR(ApplyData(entry)); break;
    case storage::EntryKind::kTrim: {
      const Result<Offset> log_start = DecodeTrim(entry.payload.view());
      if (!log_start.ok()) return log_start.status();
      if (entry.index() > state_.applied) state_.log_start = std::max(state_.log_start, std::min(*log_start, last_stable_offset()));
      state_.manifest.Trim(state_.log_start);
      DropSpentCompactionState();
      break;
    }
    case storage::EntryKind::kControl: FLOTILLA_RETURN_IF_ERROR(ApplyControl(entry)); break;
  }
  applied_ = entry.index();
  state_.applied = std::max(state_.applied, applied_);
  bytes_since_checkpoint_ += entry.bytes();
  ++entries_since_checkpoint_;
  return {};
}

void PartitionMachine::ApplyGap(const storage::EntryHeader& gap) {
  trailing_gap_ = gap.end_offset() - batches_end();
  state_.end_offset = gap.end_offset();
  ++applied_gaps_;
}

Status PartitionMachine::ApplyModeEpoch(const storage::Entry& entry) {
  const Result<uint32_t> epoch = DecodeModeEpoch(entry.payload.view());
  if (!epoch.ok()) return epoch.status();
  state_.mode_epoch = std::max(state_.mode_epoch, *epoch);
  return {};
}

Status PartitionMachine::ApplyControl(const storage::Entry& entry) {
  if (IsModeEpochEntry(entry.payload.view())) return ApplyModeEpoch(entry);
  if (IsMarkerEntry(entry.payload.view())) return ApplyMarkers(entry);
  if (tier::IsManifestChange(entry.payload.view())) return ApplyManifestChange(entry);
  if (tier::IsEviction(entry.payload.view())) return ApplyEviction(entry);
  if (IsKeyChange(entry.payload.view())) return ApplyKeyChange(entry);
  return IsFoundKeys(entry.payload.view()) ? ApplyFoundKeys(entry) : ApplyCompactionStep(entry);
}

Status PartitionMachine::ApplyManifestChange(const storage::Entry& entry) {
  FLOTILLA_ASSIGN_OR_RETURN(const tier::ManifestChange change, tier::DecodeManifestChange(entry.payload.view()));
  if (IsReplayed(entry) || ever_kept_keys()) return {};
  state_.manifest.Apply(change);
  state_.manifest.Trim(log_start());
  return {};
}

Status PartitionMachine::ApplyEviction(const storage::Entry& entry) {
  FLOTILLA_ASSIGN_OR_RETURN(const tier::Boundary local_start, tier::DecodeEviction(entry.payload.view()));
  if (!IsReplayed(entry)) state_.manifest.Evict(local_start);
  return {};
}

Status PartitionMachine::ApplyMarkers(const storage::Entry& entry) {
  const Result<std::vector<TransactionMarker>> markers = DecodeMarkers(entry.payload.view());
  if (!markers.ok()) return markers.status();
  for (const TransactionMarker& marker : *markers) state_.transactions.ApplyMarker(marker, state_.end_offset);
  return {};
}

Status PartitionMachine::ApplyKeyChange(const storage::Entry& entry) {
  const Result<KeyChange> change = DecodeKeyChange(entry.payload.view());
  if (!change.ok()) return change.status();
  KeyMode& mode = state_.key_mode;
  if (change->epoch <= mode.epoch) return {};
  mode.epoch = change->epoch;
  if (manifest().used()) return {};                 // a tiered log is never compacted
  if (change->keeps_keys != mode.off()) return {};  // the topic changed twice before a leader heard of it
  key_mode_changed_ = true;
  ResetKeyIndex();
  kept_places_.Void();
  mode.since = entry.index();
  if (!change->keeps_keys) {
    mode.stage = KeyMode::Stage::kOff;
    state_.compaction->Abandon();
    DropSpentCompactionState();
    return {};
  }
  mode.stage = KeyMode::Stage::kIndexing;
  mode.end = entry.header.base_offset;
  mode.next = std::min(state_.log_start, mode.end);
  if (!state_.compaction) state_.compaction.emplace().Append(0, 0, state_.producers.time_ms());
  return {};
}

void PartitionMachine::DropSpentCompactionState() {
  if (key_mode().off() && log_start() >= compaction().compaction_point()) state_.compaction.reset();
}

Status PartitionMachine::ApplyFoundKeys(const storage::Entry& entry) {
  const Result<FoundKeys> found = DecodeFoundKeys(entry.payload.view());
  if (!found.ok()) return found.status();
  if (NotesKeysOf(entry) && !keys_.cursor()) {
    for (const auto& [key, position] : found->keys) keys_.Note(key, position);
  }
  if (IsReplayed(entry)) return {};
  KeyMode& mode = state_.key_mode;
  if (!mode.indexing() || found->from != mode.next || found->to > mode.end)
    return Corrupt("a list of keys that does not follow the one before");
  mode.next = found->to;
  if (mode.next != mode.end) return {};
  mode.stage = KeyMode::Stage::kOn;
  state_.compaction->Begin(entry.index(), log_ends(), found->time_ms);
  return {};
}

Status PartitionMachine::ApplyCompactionStep(const storage::Entry& entry) {
  const Result<CompactionStep> step = DecodeCompactionStep(entry.payload.view());
  if (!step.ok()) return step.status();
  if (step->kind != CompactionStep::Kind::kBegin) kept_places_.EndList();
  if (IsReplayed(entry)) return {};
  if (!key_mode().on()) return Corrupt("a compaction in a partition that is not compacted");
  std::vector<LogIndex> spent;
  FLOTILLA_RETURN_IF_ERROR(state_.compaction->Step(*step, entry.index(), log_ends(), &spent));
  kept_places_.Forget(spent);
  PlaceAnchor();
  return {};
}

Status PartitionMachine::ApplyCompacted(const storage::Entry& entry) {
  const Result<CompactedBatch> compacted = DecodeCompacted(entry.payload);
  if (!compacted.ok()) return compacted.status();
  if (!IsReplayed(entry)) {
    if (!key_mode().on()) return Corrupt("compacted records in a partition that is not compacted");
    FLOTILLA_RETURN_IF_ERROR(state_.compaction->Keep(entry.index(), *compacted, entry.payload.size()));
  }
  if (!NotesKeysOf(entry)) return {};
  // A replica that began with a snapshot has not seen these records before.
  if (!keys_.cursor() && (IsReplayed(entry) || !compacted->header.rows_stay)) {
    ForEachKeyOf(*compacted,
                 [&](const RecordView& record, Offset offset) { keys_.Note(*record.key, PlaceOfRecord(entry, record, offset)); });
  }
  if (const Segment* segment = compaction().SegmentOf(compacted->header)) kept_places_.Note(*segment, entry.index(), *compacted);
  return {};
}

Status PartitionMachine::ApplyData(const storage::Entry& entry) {
  if (IsCompactedEntry(entry.header)) return ApplyCompacted(entry);
  const Result<BatchHeader> header = DecodeBatchHeader(entry.payload.view());
  if (!header.ok()) return header.status();
  state_.end_offset = entry.header.end_offset();
  trailing_gap_ = 0;
  applied_bytes_ += entry.payload.size();
  last_append_ms_ = header->append_timestamp_ms;
  if (header->transaction != TransactionId{}) {
    state_.transactions.ApplyBatch({.id = header->transaction,
                                    .first_offset = entry.header.base_offset,
                                    .append_timestamp_ms = header->append_timestamp_ms,
                                    .producer_id = header->producer.producer_id});
    if (!keys_.cursor()) StartKeyCursor(entry.header.base_offset);
  }
  uint32_t tombstones = 0;
  if (NotesKeysOf(entry)) {
    const Result<CompactedBatch> batch = OpenEntry(entry);
    if (!batch.ok()) return batch.status();
    ForEachKeyOf(*batch, [&](const RecordView& record, Offset offset) {
      if (!keys_.cursor()) keys_.NoteNew(*record.key, PlaceOfRecord(entry, record, offset));
      tombstones += record.has_value ? 0 : 1;
    });
  }
  if (IsReplayed(entry)) return {};
  if (state_.compaction) state_.compaction->Append(entry.payload.size(), tombstones, header->append_timestamp_ms);
  state_.producers.AdvanceTo(header->append_timestamp_ms, transactions().producers());
  if (header->producer.producer_id == 0) return {};
  state_.producers.Apply({.producer = header->producer, .count = entry.header.record_count}, entry.header.base_offset,
                         transactions().producers());
  return {};
}

// Not while entries are applied again that the state already holds: its parts are of different indexes then.
bool PartitionMachine::CheckpointDue() const {
  if (applied_ < state_.applied) return false;
  if (key_mode_changed_) return true;  // the old rows of keys go with it
  const size_t share =
      limits::kCheckpointShare * (state_.producers.encoded_bytes() + transactions().encoded_bytes() +
                                  compaction().marks() * sizeof(Segment::Mark) + manifest().references().size() * sizeof(tier::Reference));
  return bytes_since_checkpoint_ >= std::max(options_.checkpoint_bytes, share) ||
         (entries_since_checkpoint_ >= options_.checkpoint_entries && bytes_since_checkpoint_ >= share);
}

void PartitionMachine::MoveAnchor(LogIndex anchor) {
  CHECK_LE(anchor, applied_);
  anchor_ = std::max(anchor_, anchor);
}

Result<raft::SnapshotContent> PartitionMachine::Snapshot() {
  if (!fault_.ok()) return fault_;
  if (applied_ < state_.applied) {
    return Status(Reason::kNotCaughtUp, "the partition is still applying what its snapshot already knows; try again shortly");
  }
  const Bytes bytes = EncodeCheckpoint(state_);
  raft::SnapshotContent content{.anchor = anchor_, .chunks = {}};
  for (size_t at = 0; at < bytes.size(); at += flotilla::limits::kSnapshotChunkBytes) {
    content.chunks.push_back(bytes.Slice(at, std::min(flotilla::limits::kSnapshotChunkBytes, bytes.size() - at)));
  }
  return content;
}

void PartitionMachine::OnLeadership(const Leadership& leadership) {
  if (!fault_.ok()) return;
  leadership_ = leadership;
  observer_.OnLeadership();
}

void PartitionMachine::OnFault(const Status& reason) { EnterFault(reason); }

void PartitionMachine::EnterFault(Status reason) {
  if (!fault_.ok()) return;
  fault_ = std::move(reason);
  leadership_ = {.role = raft::Role::kFollower, .term = leadership_.term};
  LOG(ERROR) << "a partition stops: " << fault_;
  observer_.OnFault();
}

}  // namespace flotilla::partition
