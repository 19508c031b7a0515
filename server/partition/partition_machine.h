// A partition as a Raft state machine. The log is the data, so there is little to apply: the high watermark
// moves, producers are remembered, and a trim moves the log's start.
//
// What is derived from the log, the checkpoint, is small: applied index, offsets, ProducerState. It is a row
// of the group, written now and then so that a restart applies only what came after; and it is the data of a
// snapshot, whose anchor is the start of the log. A snapshot's checkpoint is newer than its anchor: entries
// up to checkpoint.applied are applied again for the watermark, and change nothing else.
//
// The transaction index is the exception: it is rebuilt by that replay, so it always matches the high watermark (transaction_index.h).
//
// A partition that keeps the newest record of each key has more that is derived: how far it is cleaned (compaction_state.h), and where the
// newest record of each key stands (key_index.h). Entries let it begin and cease to be such a partition (key_mode.h).
//
// Apply is deterministic: no clock, no configuration, only entries.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "raft/node/state_machine.h"
#include "server/partition/compaction/compacted_positions.h"
#include "server/partition/compaction/compaction_state.h"
#include "server/partition/compaction/key_mode.h"
#include "server/partition/config.h"
#include "server/partition/keys/key_index.h"
#include "server/partition/producer_state.h"
#include "server/partition/transactions/transaction_index.h"
#include "storage/base/ids.h"
#include "storage/base/status.h"
#include "storage/tier/manifest.h"

namespace flotilla::partition {

// The payload of a kTrim entry: records before `log_start` are gone.
Bytes EncodeTrim(Offset log_start);
Result<Offset> DecodeTrim(std::string_view payload);

// Everything derived from the entries up to `applied`.
struct Checkpoint {
  LogIndex applied;
  Offset end_offset;
  Offset log_start;
  ProducerState producers;
  // While keys are kept, and afterwards until all that was cleaned is trimmed.
  std::optional<CompactionState> compaction = {};
  KeyMode key_mode = {};
  // Only its open transactions are encoded.
  TransactionIndex transactions = {};
  // The newest in the log (topic_mode.h); 0: none.
  uint32_t mode_epoch = 0;
  tier::Manifest manifest = {};
};
Bytes EncodeCheckpoint(const Checkpoint& checkpoint);
// CORRUPT_MESSAGE.
Result<Checkpoint> DecodeCheckpoint(std::string_view bytes, const ProducerLimits& limits);

class PartitionMachine final : public raft::StateMachine {
 public:
  // Called on the group's executor, from inside of the group: looks and posts, and calls neither group nor
  // machine.
  class Observer {
   public:
    virtual ~Observer() = default;
    // The high watermark, the last stable offset or the log's start may have moved.
    virtual void OnAdvanced() = 0;
    virtual void OnLeadership() = 0;
    virtual void OnFault() = 0;
  };

  // `observer` outlives the machine.
  PartitionMachine(const PartitionOptions& options, Observer& observer, bool began_with_keys = false)
      : options_(options), observer_(observer), began_with_keys_(began_with_keys) {}

  // --- views
  LogIndex applied() const { return applied_; }
  // One past the newest committed record.
  Offset high_watermark() const { return state_.end_offset; }
  // The high watermark without the gaps after the newest batch, as far as they were applied since the start.
  Offset batches_end() const { return state_.end_offset - trailing_gap_; }
  // Gap entries applied since the start.
  uint64_t applied_gaps() const { return applied_gaps_; }
  uint32_t mode_epoch() const { return state_.mode_epoch; }
  // The oldest record that may be read.
  Offset log_start() const { return state_.log_start; }
  // The oldest record that the local log must have. Earlier ones are trimmed, or evicted to tiered storage.
  Offset local_start() const { return std::max(log_start(), manifest().local_start().offset); }
  const tier::Manifest& manifest() const { return state_.manifest; }
  const ProducerState& producers() const { return state_.producers; }
  // The open and aborted transactions among the entries up to applied().
  const TransactionIndex& transactions() const { return state_.transactions; }
  // The first offset of the oldest open transaction, or else the high watermark. It never decreases, and is a batch boundary. The outcome
  // of every record before it is known to transactions().
  Offset last_stable_offset() const;
  LogEnds log_ends() const { return {.stable = last_stable_offset(), .end = high_watermark()}; }
  // Entries that a snapshot already covers are being applied again.
  bool replaying() const { return applied_ < state_.applied; }
  // With a fault it leads nothing, and knows nobody who does.
  const Leadership& leadership() const { return leadership_; }
  // Bytes of payloads applied since the start; grows with the high watermark.
  uint64_t applied_bytes() const { return applied_bytes_; }
  // Records from here on are counted in applied_bytes(); those before were here when this object was made.
  Offset counted_from() const { return counted_from_; }
  // When the newest record was appended, as its batch says; kNoTimestamp: none was applied since the start.
  int64_t last_append_ms() const { return last_append_ms_; }
  // Not OK: an entry that this version cannot read, or the replica has stopped. Nothing moves any more.
  const Status& fault() const { return fault_; }
  uint64_t checkpoints() const { return checkpoints_; }
  const KeyMode& key_mode() const { return state_.key_mode; }
  // Complete up to indexed_end() while key_mode() is on, empty while it is off.
  KeyIndex& keys() { return keys_; }
  // The key index has the committed records before this offset.
  Offset indexed_end() const { return keys_.cursor() ? keys_.cursor()->next : high_watermark(); }
  // Empties the key index. In a partition that has had a transaction, the KeyIndexer then rebuilds it.
  void ResetKeyIndex();
  // Whether old records may stand behind new ones in the log. If not, clean() is that of a partition that was never cleaned.
  bool has_compaction_state() const { return state_.compaction.has_value(); }
  const CompactionState& compaction() const;
  KeyBounds key_bounds() const;

  // --- the cut
  // Everything up to here may go: the log's last entry whose records are all before local_start(), or an
  // earlier one.
  LogIndex anchor() const { return anchor_; }
  // `anchor` is applied. It never goes back.
  void MoveAnchor(LogIndex anchor);

  // --- raft::StateMachine
  LogIndex AppliedOnOpen(const storage::GroupState& state, const storage::LogReader& reader) override;
  Status Restore(const storage::SnapshotMeta& meta, raft::SnapshotReader& reader) override;
  void Apply(std::span<const storage::Entry> entries, std::vector<storage::StateWrite>* rows) override;
  void TakeRows(std::vector<storage::StateWrite>* rows) override { keys_.WriteRows(rows); }
  Result<raft::SnapshotContent> Snapshot() override;
  void OnLeadership(const Leadership& leadership) override;
  void OnFault(const Status& reason) override;

 private:
  void StartAt(const storage::LogAnchor& anchor);
  void OpenKeyCursor(const storage::LogReader& reader, GroupId group);
  // At the partition's first transactional batch: the KeyIndexer takes over.
  void StartKeyCursor(Offset offset);
  Status ApplyOne(const storage::Entry& entry);
  Status ApplyData(const storage::Entry& entry);
  void ApplyGap(const storage::EntryHeader& gap);
  Status ApplyModeEpoch(const storage::Entry& entry);
  Status ApplyCompacted(const storage::Entry& entry);
  Status ApplyControl(const storage::Entry& entry);
  Status ApplyManifestChange(const storage::Entry& entry);
  Status ApplyEviction(const storage::Entry& entry);
  Status ApplyMarkers(const storage::Entry& entry);
  Status ApplyCompactionStep(const storage::Entry& entry);
  Status ApplyKeyChange(const storage::Entry& entry);
  Status ApplyFoundKeys(const storage::Entry& entry);
  // A snapshot's state holds the entry already: it is applied for the watermark, and for the rows of keys.
  bool IsReplayed(const storage::Entry& entry) const { return entry.index() <= state_.applied; }
  bool NotesKeysOf(const storage::Entry& entry) const { return !key_mode().off() && entry.index() > key_mode().since; }
  bool ever_kept_keys() const { return began_with_keys_ || key_mode().epoch != 0; }
  bool Fits(const Checkpoint& checkpoint) const { return checkpoint.key_mode.epoch != 0 || checkpoint.key_mode.on() == began_with_keys_; }
  // Without keys, and with nothing left of what was cleaned, the log is a plain one again.
  void DropSpentCompactionState();
  // The log may begin behind what segments have replaced.
  void PlaceAnchor();
  // `with_checkpoint`: a checkpoint follows in the same write.
  void WriteTransactionRows(bool with_checkpoint, std::vector<storage::StateWrite>* rows);
  bool CheckpointDue() const;
  void EnterFault(Status reason);

  const PartitionOptions options_;
  Observer& observer_;
  const bool began_with_keys_;
  LogIndex applied_;  // of state_.end_offset and state_.transactions; the rest is of state_.applied, which is not smaller
  Checkpoint state_;
  LogIndex anchor_;
  uint64_t applied_bytes_ = 0;
  uint64_t applied_gaps_ = 0;
  uint64_t trailing_gap_ = 0;  // offsets
  Offset counted_from_;
  int64_t last_append_ms_ = kNoTimestamp;
  size_t bytes_since_checkpoint_ = 0;
  uint64_t entries_since_checkpoint_ = 0;
  uint64_t checkpoints_ = 0;
  Leadership leadership_;
  Status fault_;
  bool key_mode_changed_ = false;    // since the last checkpoint
  bool aborted_rows_stale_ = false;  // they are deleted with the next write, and rebuilt from the log
  KeyIndex keys_;
  CompactedPositions kept_places_;
};

}  // namespace flotilla::partition
