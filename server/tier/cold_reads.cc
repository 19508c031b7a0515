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
constexpr Duration kUnusedFor = std::chrono::seconds(30);
// A download that its reader has not finished is kept at least so long. Other downloads wait, or many readers would evict each other.
constexpr Duration kAwaitedFor = std::chrono::seconds(2);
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
  const Location location = Locate(read, read.offset);
  auto found = location.slot;
  if (location.footer != nullptr) {
    found = FindChunk(read.group, *location.footer, read.offset);
    if (found == slots_.end()) found = AddChunk(read, *location.footer, read.offset, std::min(read.bytes_max, ChunkBytesMax()));
  }
  Slot& slot = found->second;
  if (std::exchange(slot.unread, false)) unread_bytes_ -= slot.bytes;
  std::optional<Result<Entries>> result;
  if (!slot.content) {
    if (wake) slot.waiters.push_back(wake);
  } else if (!slot.content->ok()) {
    result = slot.content->status();
  } else {
    result = EntriesFor(read, (*slot.content)->entries, *location.footer);
    Touch(slot, (*result)->back().header.end_offset() == found->first.end ? spent_ : awaited_);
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

size_t ColdReads::ChunkBytesMax() const { return std::min(kChunkBytesMax, bytes_max_ / (2 * kDownloadsMax)); }

// The chunk has the block with `offset`, and following ones that no other chunk has.
ColdReads::Slots::iterator ColdReads::AddChunk(const ColdRead& read, const Footer& footer, Offset offset, size_t bytes_max) {
  const auto first_block = FirstEndingAfter(footer.blocks, offset);
  const Offset first = first_block->extent.first;
  const auto before = slots_.lower_bound({.group = read.group, .end = first});
  const bool follows = before != slots_.end() && before->first < Key{.group = read.group, .end = first + 1};
  // A reader that had to wait for the next object's footer keeps the size that its downloads had reached.
  if (follows && first_block == footer.blocks.begin()) bytes_max = std::max(bytes_max, before->second.wanted_bytes);
  std::vector<Block> blocks;
  size_t bytes = 0;
  for (auto block = first_block; block != footer.blocks.end(); ++block) {
    if (bytes != 0 && bytes + block->size > bytes_max) break;
    if (FindChunk(read.group, footer, block->extent.first) != slots_.end()) break;
    bytes += block->size;
    blocks.push_back(*block);
  }
  const auto download = [objects = read.objects, object = footer.object, blocks]() -> Result<Content> {
    FLOTILLA_ASSIGN_OR_RETURN(Entries entries, objects.ReadBlocks(object, blocks));
    return Content{.entries = std::move(entries)};
  };
  return Add({.group = read.group, .end = blocks.back().extent.end, .object = footer.object.random},
             {.bytes = bytes, .wanted_bytes = bytes_max, .first = first, .sequential = follows, .download = download});
}

// Unread chunks take at most half of the cache, and wait behind no other download. So with many readers each gets less.
void ColdReads::ReadAhead(const ColdRead& read, Slots::iterator chunk) {
  const size_t bytes = std::min(2 * std::max(chunk->second.bytes, chunk->second.wanted_bytes), ChunkBytesMax());
  Offset next = chunk->first.end;
  for (size_t ahead = 0; ahead < kChunksAhead && next < read.manifest.local_start().offset; ++ahead) {
    if (running_ + queued_.size() >= kDownloadsMax || unread_bytes_ + bytes > bytes_max_ / 2) return;
    const Location location = Locate(read, next);
    if (location.footer == nullptr) {
      if (location.object_end == Offset{}) return;
      next = location.object_end;
      continue;
    }
    chunk = FindChunk(read.group, *location.footer, next);
    if (chunk == slots_.end()) {
      chunk = AddChunk(read, *location.footer, next, bytes);
      chunk->second.sequential = chunk->second.unread = true;
      unread_bytes_ += chunk->second.bytes;
    }
    next = chunk->first.end;
  }
}

ColdReads::Slots::iterator ColdReads::Add(const Key& key, Slot slot) {
  queued_.insert(key.is_footer ? queued_.begin() : queued_.end(), key);
  return slots_.emplace(key, std::move(slot)).first;
}

void ColdReads::StartDownloads() {
  for (; !queued_.empty() && running_ < kDownloadsMax; queued_.pop_front()) {
    const Key key = queued_.front();
    Slot& slot = slots_.at(key);
    // Footers go first and have room of their own, because a reader needs its footer to use a chunk that waits for it.
    const size_t room = key.is_footer ? bytes_max_ : bytes_max_ - bytes_max_ / 8;
    while (bytes_ + slot.bytes > room && bytes_ != 0) {
      if (!DropOne()) return;
    }
    bytes_ += slot.bytes;
    footer_bytes_ += key.is_footer ? slot.bytes : 0;
    ++running_;
    RunJob(downloaders_, std::exchange(slot.download, nullptr), executor_, std::bind_front(&ColdReads::OnDownloaded, this, key));
  }
}

void ColdReads::OnDownloaded(const Key& key, Result<Content> content) {
  Slot& slot = slots_.at(key);
  if (content.ok()) {
    // With small batches, the entries take more memory than their bytes.
    const size_t overhead = content->entries.capacity() * sizeof(storage::Entry);
    slot.bytes += overhead;
    bytes_ += overhead;
    unread_bytes_ += slot.unread ? overhead : 0;
  } else {
    failed_.push_back(key);
  }
  failure_ = content.status().reason() == Reason::kStoreUnavailable ? content.status() : Status();
  failed_at_ = clock_.Now();
  slot.content = std::move(content);
  slot.used_at = clock_.Now();
  slot.list = &awaited_;
  slot.use = awaited_.insert(awaited_.end(), key);
  for (const Wake& wake : std::exchange(slot.waiters, {})) wake();
  --running_;
  StartDownloads();
}

void ColdReads::Touch(Slot& slot, std::list<Key>& list) {
  slot.used_at = clock_.Now();
  list.splice(list.end(), *std::exchange(slot.list, &list), slot.use);
}

bool ColdReads::DropOne() {
  const bool drops_footer = !footers_.empty() && footer_bytes_ > bytes_max_ / 4;
  const std::list<Key>& chunks = spent_.empty() ? awaited_ : spent_;
  const std::list<Key>& from = drops_footer ? footers_ : chunks;
  if (from.empty()) return false;
  const auto slot = slots_.find(from.front());
  if (&from == &awaited_ && clock_.Now() - slot->second.used_at < kAwaitedFor) return false;
  Drop(slot);
  return true;
}

void ColdReads::Drop(Slots::iterator slot) {
  bytes_ -= slot->second.bytes;
  if (slot->second.unread) unread_bytes_ -= slot->second.bytes;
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
  for (const std::list<Key>* keys : {&awaited_, &spent_, &footers_}) {
    while (!keys->empty() && now - slots_.at(keys->front()).used_at >= kUnusedFor) Drop(slots_.find(keys->front()));
  }
  StartDownloads();
}

}  // namespace flotilla::tier
