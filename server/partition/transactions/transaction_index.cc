#include "server/partition/transactions/transaction_index.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "server/partition/limits.h"

namespace flotilla::partition {
namespace {

constexpr size_t kAbortedRowKeyBytes = kAbortedRows.size() + 2 * sizeof(uint64_t);

// Rows sort by end offset.
std::string AbortedRowKey(const AbortedRange& range) {
  std::string key(kAbortedRows);
  AppendBig64(range.end_offset.value(), &key);
  AppendBig64(range.id.value(), &key);
  return key;
}

storage::StateWrite EncodeAbortedRow(const AbortedRange& range) {
  std::string value;
  AppendLittle<uint64_t>(range.first_offset.value(), &value);
  return {.kind = storage::StateWrite::Kind::kPut, .key = AbortedRowKey(range), .value = Bytes(std::move(value))};
}

Result<AbortedRange> DecodeAbortedRow(const storage::LogReader::StateRow& row) {
  if (row.key.size() == kAbortedRowKeyBytes && row.value.size() == sizeof(uint64_t)) {
    const char* key = row.key.data() + kAbortedRows.size();
    const AbortedRange range{.id = TransactionId{GetBig64(key + sizeof(uint64_t))},
                             .first_offset = Offset{GetLittle<uint64_t>(row.value.data())},
                             .end_offset = Offset{GetBig64(key)}};
    if (range.first_offset <= range.end_offset) return range;
  }
  return Status(Reason::kCorruptMessage, "the row of an aborted transaction has an unknown format");
}

// In AbortedRangeOrder, only the first range after this one can contain the offset.
AbortedRange ProbeFor(TransactionId id, Offset offset) { return {.id = id, .first_offset = offset, .end_offset = offset}; }

bool RangeContains(const AbortedRange& range, TransactionId id, Offset offset) {
  return range.id == id && range.first_offset <= offset && offset < range.end_offset;
}

}  // namespace

bool AbortedRangeOrder::operator()(const AbortedRange& a, const AbortedRange& b) const {
  return std::tie(a.id, a.end_offset) < std::tie(b.id, b.end_offset);
}

AbortedTransactions::AbortedTransactions(std::vector<AbortedRange> ranges) : ranges_(std::move(ranges)) {
  std::sort(ranges_.begin(), ranges_.end(), AbortedRangeOrder());
}

bool AbortedTransactions::Contains(TransactionId id, Offset offset) const {
  if (id == TransactionId{}) return false;
  const auto range = std::upper_bound(ranges_.begin(), ranges_.end(), ProbeFor(id, offset), AbortedRangeOrder());
  return range != ranges_.end() && RangeContains(*range, id, offset);
}

// --- Open transactions

std::vector<OpenTransaction> TransactionIndex::Open() const {
  std::vector<OpenTransaction> open;
  open.reserve(open_.size());
  for (const auto& [first_offset, transaction] : open_) open.push_back(transaction);
  return open;
}

std::optional<OpenTransaction> TransactionIndex::OldestOpen() const {
  if (open_.empty()) return std::nullopt;
  return open_.begin()->second;
}

size_t TransactionIndex::open_count() const { return open_.size(); }

void TransactionIndex::ApplyBatch(const OpenTransaction& batch) {
  used_ = true;
  if (IsOpen(batch.id) || !open_.emplace(batch.first_offset, batch).second) return;
  first_offsets_.emplace(batch.id, batch.first_offset);
  if (batch.producer_id != 0) producers_.insert(batch.producer_id);
}

void TransactionIndex::ApplyMarker(const TransactionMarker& marker, Offset end_offset) {
  const auto first_offset = first_offsets_.extract(marker.id);
  if (!first_offset) return;
  const OpenTransaction ended = open_.extract(first_offset.mapped()).mapped();
  if (ended.producer_id != 0) producers_.erase(producers_.find(ended.producer_id));
  if (marker.outcome == TransactionOutcome::kCommitted) return;
  const AbortedRange range{.id = marker.id, .first_offset = ended.first_offset, .end_offset = end_offset};
  if (AddAborted(range)) unwritten_.push_back(range);
}

// --- Aborted transactions

AbortedTransactions TransactionIndex::AbortedIn(Offset first, Offset end) const {
  if (first >= end) return {};
  std::vector<AbortedRange> overlapping;
  for (auto range = FirstEndingAfter(first); range != aborted_.end(); ++range) {
    if (range->end_offset > end && range->end_offset - end >= longest_range_) break;
    if (range->first_offset < end) overlapping.push_back(*range);
  }
  return AbortedTransactions(std::move(overlapping));
}

bool TransactionIndex::IsAborted(TransactionId id, Offset offset) const {
  if (id == TransactionId{}) return false;
  const auto range = aborted_by_id_.upper_bound(ProbeFor(id, offset));
  return range != aborted_by_id_.end() && RangeContains(*range, id, offset);
}

std::vector<AbortedRange>::const_iterator TransactionIndex::FirstEndingAfter(Offset offset) const {
  return std::partition_point(aborted_.begin(), aborted_.end(), [offset](const AbortedRange& range) { return range.end_offset <= offset; });
}

bool TransactionIndex::AddAborted(const AbortedRange& range) {
  if (!aborted_by_id_.insert(range).second) return false;
  aborted_.insert(FirstEndingAfter(range.end_offset), range);
  longest_range_ = std::max(longest_range_, range.end_offset - range.first_offset);
  return true;
}

void TransactionIndex::DropAbortedBefore(Offset offset) {
  const auto end = FirstEndingAfter(offset);
  for (auto range = aborted_.cbegin(); range != end; ++range) {
    aborted_by_id_.erase(*range);
    dropped_.push_back(*range);
  }
  aborted_.erase(aborted_.cbegin(), end);
  if (aborted_.empty()) longest_range_ = 0;
}

// --- Rows

void TransactionIndex::WriteRows(std::vector<storage::StateWrite>* rows) {
  for (const AbortedRange& range : unwritten_) rows->push_back(EncodeAbortedRow(range));
  unwritten_.clear();
}

void TransactionIndex::DeleteDroppedRows(std::vector<storage::StateWrite>* rows) {
  for (size_t count = 0; count < limits::kAbortedRowDeletesMax && !dropped_.empty(); ++count) {
    rows->push_back({.kind = storage::StateWrite::Kind::kDelete, .key = AbortedRowKey(dropped_.back()), .value = {}});
    dropped_.pop_back();
  }
}

Status TransactionIndex::LoadRows(const storage::LogReader& store, GroupId group) {
  for (std::string after;;) {
    const Result<std::vector<storage::LogReader::StateRow>> rows = store.ScanState(group, kAbortedRows, after, limits::kMiB);
    if (!rows.ok()) return rows.status();
    if (rows->empty()) return {};
    for (const storage::LogReader::StateRow& row : *rows) {
      FLOTILLA_ASSIGN_OR_RETURN(const AbortedRange range, DecodeAbortedRow(row));
      AddAborted(range);
    }
    after = rows->back().key;
  }
}

// --- The checkpoint

size_t TransactionIndex::encoded_bytes() const { return used_ ? sizeof(uint32_t) + open_.size() * 4 * sizeof(uint64_t) : 0; }

void TransactionIndex::EncodeTo(std::string* out) const {
  AppendLittle<uint32_t>(static_cast<uint32_t>(open_.size()), out);
  for (const auto& [first_offset, transaction] : open_) {
    AppendLittle<uint64_t>(transaction.id.value(), out);
    AppendLittle<uint64_t>(first_offset.value(), out);
    AppendLittle<int64_t>(transaction.append_timestamp_ms, out);
    AppendLittle<uint64_t>(transaction.producer_id, out);
  }
}

Result<TransactionIndex> TransactionIndex::Decode(ByteReader* in) {
  TransactionIndex index;
  index.MarkUsed();
  const auto count = in->Little<uint32_t>();
  for (uint32_t i = 0; i < count && in->ok(); ++i) {
    OpenTransaction transaction;
    transaction.id = TransactionId{in->Little<uint64_t>()};
    transaction.first_offset = Offset{in->Little<uint64_t>()};
    transaction.append_timestamp_ms = in->Little<int64_t>();
    transaction.producer_id = in->Little<uint64_t>();
    const bool ascends = index.open_.empty() || index.open_.rbegin()->first < transaction.first_offset;
    if (transaction.id == TransactionId{} || !ascends) break;
    index.ApplyBatch(transaction);
  }
  if (in->ok() && index.open_count() == count) return index;
  return Status(Reason::kCorruptMessage, "checkpoint: its " + std::to_string(count) + " open transactions have an unknown format");
}

}  // namespace flotilla::partition
