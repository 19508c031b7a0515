#include "server/partition/keys/scan_prefetch.h"

#include <algorithm>
#include <cstring>
#include <tuple>
#include <utility>

namespace flotilla::partition {
namespace {

// Prefetching reads each index row twice. That costs about as much as reading this many times the record's size from the log.
constexpr uint64_t kReadAmplificationMin = 16;
// A scan looks ahead by at most this many times the keys that it has returned, so that a short scan wastes little.
constexpr uint64_t kLookaheadFactor = 16;
// One page adds about this many times its own size, in whole chunks, which bounds its latency.
constexpr size_t kGrowthFactor = 8;
// Each entry that is read costs a search in every chunk, and memory is released a chunk at a time.
constexpr size_t kChunksPerBudget = 12;
constexpr size_t kChunksMax = 32;
constexpr size_t kChunkRowsMin = 16;
constexpr size_t kChunkRowsMax = size_t{32} * 1024;
// Scans are told apart by this much of their keys.
constexpr size_t kLeaseKeyBytes = 256;

std::string_view LeaseKey(std::string_view key) { return key.substr(0, kLeaseKeyBytes); }

}  // namespace

// --- ScanPrefetch

void ScanPrefetch::SetBytesMax(size_t bytes_max) {
  bytes_max_ = bytes_max;
  while (bytes() > bytes_max_) chunks_.pop_back();
}

void ScanPrefetch::SetTerm(Term term) {
  if (std::exchange(term_, term) != term) chunks_.clear();
}

size_t ScanPrefetch::bytes() const {
  size_t bytes = 0;
  for (const Chunk& chunk : chunks_) bytes += chunk.slots.capacity() * sizeof(Slot) + chunk.capacity;
  return bytes;
}

size_t ScanPrefetch::DataBytesPerRecord() const {
  const size_t average = record_bytes_ / std::max<uint64_t>(records_, 1);
  return sizeof(int64_t) + average + average / 8 + 1;
}

void ScanPrefetch::BeginPage(const KeyScan& page) {
  while (!chunks_.empty() && chunks_.front().last && chunks_.front().last <= page.after) chunks_.pop_front();
  // The buffer outlives the request, whose key may be far longer than any that is stored.
  after_ = page.after ? std::optional(page.after->substr(0, limits::kKeyBytesMax)) : std::nullopt;
  rows_to_add_ = active_ ? kGrowthFactor * page.count : 0;
}

std::optional<ScanPrefetch::Range> ScanPrefetch::NextRange() const {
  if (rows_to_add_ == 0 || chunks_.size() == kChunksMax || (!chunks_.empty() && !chunks_.back().last)) return std::nullopt;
  size_t rows_ahead = 0;
  for (const Chunk& chunk : chunks_) rows_ahead += chunk.rows;
  const uint64_t lookahead = kLookaheadFactor * records_;
  const size_t row_bytes = sizeof(Slot) + DataBytesPerRecord();
  const size_t rows = std::min({kChunkRowsMax, lookahead, bytes_max_ / kChunksPerBudget / row_bytes});
  if (rows < kChunkRowsMin || rows_ahead >= lookahead || bytes() + rows * row_bytes > bytes_max_) return std::nullopt;
  return Range{.after = chunks_.empty() ? after_ : chunks_.back().last, .rows = rows, .key_bytes = rows * row_bytes};
}

void ScanPrefetch::AddChunk(const Range& range, Keys keys) {
  rows_to_add_ -= std::min(rows_to_add_, range.rows);
  std::sort(keys.offsets.begin(), keys.offsets.end());
  Chunk& chunk = chunks_.emplace_back();
  chunk.last = std::move(keys.last);
  chunk.rows = range.rows;
  chunk.slots.reserve(keys.offsets.size());
  for (const Offset offset : keys.offsets) chunk.slots.push_back({.offset = offset});
  chunk.capacity = keys.offsets.size() * DataBytesPerRecord();
  chunk.data = std::shared_ptr<char[]>(new char[chunk.capacity]);
}

std::optional<KeyedRecord> ScanPrefetch::Find(std::string_view key, Offset offset) const {
  const auto chunk = std::find_if(chunks_.begin(), chunks_.end(), [key](const Chunk& each) { return !each.last || key <= *each.last; });
  if (chunk == chunks_.end()) return std::nullopt;
  const auto slot =
      std::partition_point(chunk->slots.begin(), chunk->slots.end(), [offset](const Slot& each) { return each.offset < offset; });
  if (slot == chunk->slots.end() || slot->offset != offset || slot->size == 0) return std::nullopt;
  const char* const data = chunk->data.get() + slot->position;
  KeyedRecord record{.offset = offset, .record = Bytes(chunk->data, {data + sizeof(int64_t), slot->size})};
  std::memcpy(&record.append_timestamp_ms, data, sizeof(int64_t));
  return record;
}

void ScanPrefetch::Chunk::Store(const RecordFinder::Found& found, Slot* slot) {
  if (used + sizeof(int64_t) + found.record.size() > capacity || found.record.empty()) return;
  slot->position = static_cast<uint32_t>(used);
  slot->size = static_cast<uint32_t>(found.record.size());
  std::memcpy(data.get() + used, &found.append_timestamp_ms, sizeof(int64_t));
  std::memcpy(data.get() + used + sizeof(int64_t), found.record.data(), found.record.size());
  used += sizeof(int64_t) + found.record.size();
}

void ScanPrefetch::Fill(RecordFinder& entry) {
  struct Wanted {
    Offset offset;
    Chunk* chunk;
    Slot* slot;
  };
  read_bytes_ += entry.bytes();
  const Offset begin = entry.begin();
  const Offset end = entry.end();
  std::vector<Wanted> wanted;
  for (Chunk& chunk : chunks_) {
    auto slot = std::partition_point(chunk.slots.begin(), chunk.slots.end(), [begin](const Slot& each) { return each.offset < begin; });
    for (; slot != chunk.slots.end() && slot->offset < end; ++slot) {
      if (slot->size == 0) wanted.push_back({.offset = slot->offset, .chunk = &chunk, .slot = &*slot});
    }
  }
  std::sort(wanted.begin(), wanted.end(), [](const Wanted& a, const Wanted& b) { return a.offset < b.offset; });
  for (const Wanted& each : wanted) {
    if (const std::optional<RecordFinder::Found> found = entry.Find(each.offset)) each.chunk->Store(*found, each.slot);
  }
}

void ScanPrefetch::EndPage(size_t records, size_t record_bytes) {
  records_ += records;
  record_bytes_ += record_bytes;
  active_ = active_ || read_bytes_ > kReadAmplificationMin * record_bytes_;
}

// --- ScanPrefetchPool

std::shared_ptr<ScanPrefetch> ScanPrefetchPool::Acquire(GroupId group, const KeyScan& page, raft::Tick now) {
  const std::string_view prefix = LeaseKey(page.prefix);
  const std::string_view after = page.after ? LeaseKey(*page.after) : std::string_view();
  const auto continued = std::find_if(leases_.begin(), leases_.end(), [&](const Lease& each) {
    return each.group == group && !each.in_use && each.prefix == prefix && each.after <= after && after <= each.upto;
  });
  Lease* const lease = continued != leases_.end() ? &*continued : NewLease(group);
  if (lease == nullptr) return nullptr;
  lease->prefix = prefix;
  lease->after = after;
  lease->in_use = true;
  lease->used_at = now;
  if (lease->active) Grant(lease);
  return lease->buffer;
}

void ScanPrefetchPool::Grant(Lease* lease) {
  const auto active = static_cast<size_t>(std::count_if(leases_.begin(), leases_.end(), [](const Lease& each) { return each.active; }));
  const size_t share = bytes_max_ / active;
  // An abandoned scan must not keep the whole budget until it expires.
  for (Lease& other : leases_) {
    if (other.in_use || other.bytes <= share) continue;
    other.buffer->SetBytesMax(share);
    other.bytes = other.buffer->bytes();
  }
  lease->bytes = std::min(share, bytes_max_ - (bytes() - lease->bytes));
  lease->buffer->SetBytesMax(lease->bytes);
}

ScanPrefetchPool::Lease* ScanPrefetchPool::NewLease(GroupId group) {
  if (leases_.size() == kBuffersMax) {
    const auto evicted = std::min_element(leases_.begin(), leases_.end(), [](const Lease& a, const Lease& b) {
      return std::tie(a.in_use, a.active, a.used_at) < std::tie(b.in_use, b.active, b.used_at);
    });
    if (evicted->in_use) return nullptr;
    leases_.erase(evicted);
  }
  return &leases_.emplace_back(Lease{.buffer = std::make_shared<ScanPrefetch>(), .group = group});
}

void ScanPrefetchPool::Release(const ScanPrefetch* buffer, const std::optional<std::string>& upto, raft::Tick now) {
  const auto lease = std::find_if(leases_.begin(), leases_.end(), [buffer](const Lease& each) { return each.buffer.get() == buffer; });
  if (lease == leases_.end()) return;
  if (!upto) {
    leases_.erase(lease);
    return;
  }
  lease->upto = LeaseKey(*upto);
  lease->in_use = false;
  lease->active = buffer->active();
  lease->bytes = buffer->bytes();
  lease->used_at = now;
}

void ScanPrefetchPool::Expire(raft::Tick now) {
  // A page that is still being read holds a reference, and its memory must stay counted. In use without a reference, its page has failed.
  std::erase_if(leases_,
                [now](const Lease& each) { return (each.in_use || each.used_at + kIdleTicksMax <= now) && each.buffer.use_count() == 1; });
}

void ScanPrefetchPool::Forget(GroupId group) {
  std::erase_if(leases_, [group](const Lease& each) { return each.group == group; });
}

size_t ScanPrefetchPool::bytes() const {
  size_t bytes = 0;
  for (const Lease& lease : leases_) bytes += lease.bytes;
  return bytes;
}

}  // namespace flotilla::partition
