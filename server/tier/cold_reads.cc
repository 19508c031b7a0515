#include "server/tier/cold_reads.h"

#include <algorithm>
#include <utility>

namespace flotilla::tier {
namespace {

// Large enough that the latency of a request is a fraction of its time.
constexpr size_t kChunkBytesMax = 8 * limits::kMiB;
// Downloads that run ahead of one reader.
constexpr size_t kChunksAhead = 4;
constexpr size_t kQueuedDownloadsMax = 16 * limits::kKiB;
// A chunk that readers still need can be evicted for another reader after this time. Sooner, many readers would evict each other.
constexpr Duration kIdleAfter = std::chrono::seconds(2);
// A read-ahead that no reader has reached in this time counts as spent.
constexpr Duration kAbandonedAfter = std::chrono::seconds(30);
// A Kafka consumer may take this long between two fetches (max.poll.interval.ms).
constexpr Duration kUnusedFor = std::chrono::minutes(5);
// A failure is kept this long, so that readers learn of it, and do not repeat the request at once.
constexpr Duration kFailureKeptFor = std::chrono::seconds(1);

ColdReads::Entries EntriesFor(const ColdRead& read, const ColdReads::Entries& chunk, const Footer& footer) {
  const auto is_before = [&read](const storage::Entry& entry) { return entry.header.end_offset() <= read.offset; };
  ColdReads::Entries entries;
  size_t bytes = 0;
  for (auto entry = std::ranges::partition_point(chunk, is_before); entry != chunk.end() && (bytes == 0 || bytes < read.bytes_max);
       ++entry) {
    bytes += entry->bytes();
    entries.push_back(*entry);
  }
  if (read.hides_aborted) HideAborted(footer.aborted, entries);
  return entries;
}

}  // namespace

std::optional<Result<ColdReads::Entries>> ColdReads::Read(const ColdRead& read, const Wake& wake) {
  if (queued_.size() >= kQueuedDownloadsMax) return objects::StoreError(objects::Failure::kTransient, "too many downloads are waiting");
  if (const auto passed = ChunkEndingAt(read.group, read.offset); passed != slots_.end() && passed->second.list == &needed_) {
    Touch(passed->second, spent_);
  }
  const Location location = Locate(read, read.offset);
  auto found = location.slot;
  if (location.footer != nullptr) {
    found = FindChunk(read.group, *location.footer, read.offset);
    if (found == slots_.end()) found = AddChunk(read, *location.footer, read.offset, std::min(read.bytes_max, ChunkBytesMax()));
  }
  Slot& slot = found->second;
  std::optional<Result<Entries>> result;
  if (!slot.content) {
    slot.used_at = clock_.Now();
    if (wake) slot.waiters.push_back(wake);
  } else if (!slot.content->ok()) {
    result = slot.content->status();
  } else {
    result = EntriesFor(read, (*slot.content)->entries, *location.footer);
    Touch(slot, needed_);
    if (std::exchange(slot.read_offset, read.offset) != read.offset) slot.advanced_at = slot.used_at;
  }
  if (slot.sequential && (!result || result->ok())) ReadAhead(read, found);
  StartDownloads();
  return result;
}

ColdReads::Location ColdReads::Locate(const ColdRead& read, Offset offset) {
  const References* references = &read.manifest.references();
  for (;;) {
    const auto next = FirstEndingAfter(*references, offset);
    CHECK(next != references->end()) << offset;
    const Key key{.group = read.group, .is_footer = true, .end = next->object.end, .object = next->object.random};
    auto slot = slots_.find(key);
    if (slot == slots_.end()) {
      const auto download = [objects = read.objects, reference = *next]() -> Result<Content> {
        FLOTILLA_ASSIGN_OR_RETURN(Footer footer, objects.ReadFooter(reference));
        return Content{.footer = std::make_shared<const Footer>(std::move(footer))};
      };
      slot = Add(key, {.bytes = 2 * size_t{next->footer_bytes} + sizeof(Slot), .download = download});
    }
    const std::optional<Result<Content>>& content = slot->second.content;
    if (!content || !content->ok()) return {.slot = slot, .footer = nullptr, .object_end = next->level == 0 ? next->extent.end : Offset{}};
    Touch(slot->second, footers_);
    const std::shared_ptr<const Footer>& footer = (*content)->footer;
    if (next->level == 0) return {.slot = slot, .footer = footer, .object_end = next->extent.end};
    references = &footer->groups.at(next->level - 1);
  }
}

ColdReads::Slots::iterator ColdReads::FindChunk(GroupId group, const Footer& footer, Offset offset) {
  const Key last{.group = group, .end = footer.object.end, .object = footer.object.random};
  for (auto slot = slots_.lower_bound({.group = group, .end = offset + 1}); slot != slots_.end() && slot->first <= last; ++slot) {
    if (slot->first.object == last.object) return slot->second.first <= offset ? slot : slots_.end();
  }
  return slots_.end();
}

ColdReads::Slots::iterator ColdReads::ChunkEndingAt(GroupId group, Offset end) {
  const auto slot = slots_.lower_bound({.group = group, .end = end});
  return slot != slots_.end() && slot->first < Key{.group = group, .end = end + 1} ? slot : slots_.end();
}

size_t ColdReads::ChunkBytesMax() const { return std::min(kChunkBytesMax, bytes_max_ / (2 * kDownloadsMax)); }

// The last quarter of the cache is reserved for the blocks that readers are at.
bool ColdReads::MayPrefetch(size_t bytes) const { return bytes_ - spent_bytes_ + queued_bytes_ + bytes <= bytes_max_ - bytes_max_ / 4; }

// The chunk has the block with `offset`, and following ones that no other chunk has.
ColdReads::Slots::iterator ColdReads::AddChunk(const ColdRead& read, const Footer& footer, Offset offset, size_t bytes_max) {
  const auto first_block = FirstEndingAfter(footer.blocks, offset);
  const Offset first = first_block->extent.first;
  const auto before = ChunkEndingAt(read.group, first);
  const bool follows = before != slots_.end();
  // A reader that had to wait for the next object's footer keeps the size that its downloads had reached.
  if (follows && first_block == footer.blocks.begin()) bytes_max = std::max(bytes_max, before->second.wanted_bytes);
  std::vector<Block> blocks;
  size_t bytes = 0;
  for (auto block = first_block; block != footer.blocks.end(); ++block) {
    if (bytes != 0 && (bytes + block->decoded_bytes() > bytes_max || !MayPrefetch(bytes + block->decoded_bytes()))) break;
    if (FindChunk(read.group, footer, block->extent.first) != slots_.end()) break;
    bytes += block->decoded_bytes();
    blocks.push_back(*block);
  }
  const auto download = [objects = read.objects, object = footer.object, blocks]() -> Result<Content> {
    FLOTILLA_ASSIGN_OR_RETURN(Entries entries, objects.ReadBlocks(object, blocks));
    return Content{.entries = std::move(entries)};
  };
  return Add({.group = read.group, .end = blocks.back().extent.end, .object = footer.object.random},
             {.bytes = bytes, .wanted_bytes = bytes_max, .first = first, .sequential = follows, .download = download});
}

// A read-ahead evicts no needed chunk, and waits behind no other download. So with many readers each gets less.
void ColdReads::ReadAhead(const ColdRead& read, Slots::iterator chunk) {
  const size_t bytes = std::min(2 * std::max(chunk->second.bytes, chunk->second.wanted_bytes), ChunkBytesMax());
  Offset next = chunk->first.end;
  for (size_t ahead = 0; ahead < kChunksAhead && next < read.manifest.local_start().offset; ++ahead) {
    if (running_ + queued_.size() >= kDownloadsMax) return;
    const Location location = Locate(read, next);
    if (location.footer == nullptr) {
      if (location.object_end == Offset{}) return;
      next = location.object_end;
      continue;
    }
    chunk = FindChunk(read.group, *location.footer, next);
    if (chunk == slots_.end()) {
      if (!MayPrefetch(FirstEndingAfter(location.footer->blocks, next)->decoded_bytes())) return;
      chunk = AddChunk(read, *location.footer, next, bytes);
      chunk->second.sequential = true;
    }
    next = chunk->first.end;
  }
}

// Footers go first, because a reader needs its footer to use a chunk in the cache.
ColdReads::Slots::iterator ColdReads::Add(const Key& key, Slot slot) {
  queued_.insert(key.is_footer ? queued_.begin() : queued_.end(), key);
  queued_bytes_ += slot.bytes;
  return slots_.emplace(key, std::move(slot)).first;
}

void ColdReads::StartDownloads() {
  while (!queued_.empty() && running_ < kDownloadsMax) {
    const Key key = queued_.front();
    // A footer is small, and may exceed the limit until the next chunk needs space.
    if (!FreeSpaceFor(slots_.at(key)) && !key.is_footer) return;
    Start(key);
  }
}

void ColdReads::Start(const Key& key) {
  Slot& slot = slots_.at(key);
  queued_.erase(std::ranges::find(queued_, key));
  queued_bytes_ -= slot.bytes;
  bytes_ += slot.bytes;
  footer_bytes_ += key.is_footer ? slot.bytes : 0;
  ++running_;
  RunJob(downloaders_, std::exchange(slot.download, nullptr), executor_, std::bind_front(&ColdReads::OnDownloaded, this, key));
}

void ColdReads::OnDownloaded(const Key& key, Result<Content> content) {
  Slot& slot = slots_.at(key);
  if (!content.ok()) failed_.push_back(key);
  failure_ = content.status().reason() == Reason::kStoreUnavailable ? content.status() : Status();
  failed_at_ = clock_.Now();
  slot.content = std::move(content);
  slot.used_at = slot.advanced_at = clock_.Now();
  slot.list = &needed_;
  slot.use = needed_.insert(needed_.end(), key);
  for (const Wake& wake : std::exchange(slot.waiters, {})) wake();
  --running_;
  StartDownloads();
}

void ColdReads::Touch(Slot& slot, std::list<Key>& list) {
  slot.used_at = clock_.Now();
  if (slot.list == &spent_) spent_bytes_ -= slot.bytes;
  if (&list == &spent_) spent_bytes_ += slot.bytes;
  list.splice(list.end(), *std::exchange(slot.list, &list), slot.use);
}

bool ColdReads::FreeSpaceFor(const Slot& download) {
  while (bytes_ + download.bytes > bytes_max_ && bytes_ != 0) {
    const bool drops_footer = !footers_.empty() && (footer_bytes_ > bytes_max_ / 4 || footer_bytes_ == bytes_);
    const std::list<Key>& from = drops_footer ? footers_ : spent_;
    if (from.empty()) return false;
    Drop(slots_.find(from.front()));
  }
  return true;
}

// A fetch of many partitions asks for all of them, and returns few. Its queued downloads must not evict its own chunks, so they evict only
// chunks that it has not asked for. A reader that waits has nothing else to read, so it also evicts chunks in which nobody advances.
bool ColdReads::EvictFor(const Slot& download) {
  if (needed_.empty()) return false;
  const auto is_idle = [this](const Key& key) { return clock_.Now() - slots_.at(key).advanced_at >= kIdleAfter; };
  auto victim = needed_.begin();
  if (download.used_at - slots_.at(*victim).used_at < kIdleAfter) {
    victim = download.waiters.empty() ? needed_.end() : std::ranges::find_if(needed_, is_idle);
  }
  if (victim == needed_.end()) return false;
  Drop(slots_.find(*victim));
  return true;
}

void ColdReads::UnblockDownloads() {
  for (const Key& key : std::deque<Key>(queued_)) {
    if (running_ >= kDownloadsMax) return;
    Slot& slot = slots_.at(key);
    if (!slot.download) continue;
    // A reader that was cancelled does not ask again.
    for (const Wake& wake : std::exchange(slot.waiters, {})) wake();
    if (!slot.download) continue;
    while (!FreeSpaceFor(slot) && EvictFor(slot)) continue;
    if (FreeSpaceFor(slot)) Start(key);
    else if (!slot.waiters.empty()) return;
  }
}

void ColdReads::Drop(Slots::iterator slot) {
  bytes_ -= slot->second.bytes;
  if (slot->second.list == &spent_) spent_bytes_ -= slot->second.bytes;
  if (slot->first.is_footer) footer_bytes_ -= slot->second.bytes;
  slot->second.list->erase(slot->second.use);
  slots_.erase(slot);
}

void ColdReads::Tick() {
  const MonotonicTime now = clock_.Now();
  for (; !failed_.empty(); failed_.pop_front()) {
    const auto slot = slots_.find(failed_.front());
    if (slot == slots_.end() || !slot->second.content || slot->second.content->ok()) continue;
    if (now - slot->second.used_at < kFailureKeptFor) break;
    Drop(slot);
  }
  for (auto key = needed_.begin(); key != needed_.end() && now - slots_.at(*key).used_at >= kAbandonedAfter;) {
    Slot& slot = slots_.at(*key++);
    if (!slot.read_offset) Touch(slot, spent_);
  }
  for (const std::list<Key>* keys : {&needed_, &spent_, &footers_}) {
    while (!keys->empty() && now - slots_.at(keys->front()).used_at >= kUnusedFor) Drop(slots_.find(keys->front()));
  }
  StartDownloads();
  UnblockDownloads();
}

}  // namespace flotilla::tier
