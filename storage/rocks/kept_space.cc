#include "storage/rocks/kept_space.h"

#include <glog/logging.h>

#include <algorithm>
#include <unordered_map>

namespace flotilla::storage {
namespace {

// Holes are punched when that frees more than a 16th of the file's live bytes.
constexpr uint64_t kThinningShare = 16;
// Files that one round changes. The janitor has other work, and a node that stops waits for the round.
constexpr size_t kFilesPerRoundMax = 256;
// A round scans all pointers. The pause before the next round is this multiple of the scan time, within the bounds below.
constexpr int kRestFactor = 50;
constexpr std::chrono::milliseconds kRestMin{100};
constexpr std::chrono::seconds kRestMax{10};
constexpr std::chrono::seconds kRetryAfter{30};

template <typename Visit>
void ForEachLive(const TablePointers& pointers, const std::vector<DeletedRanges>& deleted, const Visit& visit) {
  for (size_t log = 0; log < deleted.size(); ++log) {
    pointers.ForEachIn(log, [&](const PointerList::Item& item) {
      if (deleted[log].Find(item.key) == nullptr) visit(item);
    });
  }
}

}  // namespace

bool KeptSpace::Due() const {
  const Time::time_point now = Time::now();
  return !deletions_ || now >= retry_at_ || ((rows_deleted_ || deletions_ != engine_.positions().deletions()) && now >= rest_until_);
}

void KeptSpace::Round() {
  deletions_ = engine_.positions().deletions();
  rows_deleted_ = false;
  if (Time::now() >= retry_at_) {
    for (const auto& [file, bytes] : std::exchange(put_off_, {})) judged_at_.erase(file);
    error_.clear();
    retry_at_ = Time::time_point::max();
  }
  // In this order: a flush between the two steps retires a file and points into it.
  const Result<std::vector<uint64_t>> retired = engine_.kept().Retired();
  if (amid_round_) amid_round_();
  const Result<TablePointers> pointers = ReadPointers(engine_.db(), engine_.logs());
  if (!retired.ok()) return PutOff(0, retired.status());
  if (!pointers.ok()) return PutOff(0, pointers.status());
  Release(*retired, *pointers);
}

void KeptSpace::Release(const std::vector<uint64_t>& retired, const TablePointers& pointers) {
  const Time::time_point began = Time::now();
  std::unordered_map<uint64_t, Use> uses;
  pointed_bytes_ = 0;
  // Copied after the tables were read: see DeletedRows.
  std::vector<DeletedRanges> deleted;
  deleted.reserve(pointers.lists.size());
  for (size_t log = 0; log < pointers.lists.size(); ++log) deleted.push_back(engine_.deleted().Copy(kFirstLogFamily + log));
  pointers.ForEach([&uses](const PointerList::Item& item) { uses[item.position.file].named = true; });
  ForEachLive(pointers, deleted, [&](const PointerList::Item& item) {
    Use& use = uses[item.position.file];
    use.bytes += item.bytes;
    if (use.stretches == 0 || item.position.offset - use.end >= KeptFiles::kPageBytes) ++use.stretches;
    use.end = item.end();
    pointed_bytes_ += item.bytes;
  });
  rest_until_ = Time::now() + std::clamp<Time::duration>(kRestFactor * (Time::now() - began), kRestMin, kRestMax);

  std::map<uint64_t, std::vector<KeptFiles::Extent>> needed;
  for (const uint64_t file : retired) {
    if (file < pointers.unknown_below) {
      LOG_FIRST_N(WARNING, 1) << "older kept files stay until a table without a list of pointers is compacted table="
                              << pointers.unknown_below;
    } else if (needed.size() == kFilesPerRoundMax) {
      deletions_.reset();
    } else if (HasSpaceToGive(file, uses[file])) {
      needed.try_emplace(file);
    }
  }
  if (needed.empty()) return;
  ForEachLive(pointers, deleted, [&needed](const PointerList::Item& item) {
    const auto file = needed.find(item.position.file);
    if (file != needed.end()) file->second.push_back({.begin = item.position.offset, .end = item.end()});
  });
  for (const auto& [file, extents] : needed) {
    const Use& use = uses[file];
    const Status status = use.named ? engine_.kept().Thin(file, extents) : engine_.kept().Remove(file);
    if (status.ok()) {
      if (!use.named) judged_at_.erase(file);
      if (put_off_.erase(file) != 0 && put_off_.empty()) error_.clear();
    } else {
      PutOff(file, status, std::max(engine_.kept().AllocatedBytes(file), use.bytes) - use.bytes);
    }
  }
}

bool KeptSpace::HasSpaceToGive(uint64_t file, const Use& use) {
  const std::pair now{use.bytes, use.named};
  const auto [judged, fresh] = judged_at_.try_emplace(file, now);
  if (!fresh && std::exchange(judged->second, now) == now) return false;
  // A stretch shares a page with its neighbours, on average.
  const uint64_t slack = std::max(use.bytes / kThinningShare, use.stretches * KeptFiles::kPageBytes);
  return !use.named || engine_.kept().AllocatedBytes(file) > use.bytes + slack;
}

void KeptSpace::PutOff(uint64_t file, const Status& why, uint64_t stuck_bytes) {
  if (put_off_.empty()) {
    LOG(WARNING) << "cannot free the space of removed entries error=" << why;
    retry_at_ = Time::now() + kRetryAfter;
  }
  put_off_[file] = stuck_bytes;
  error_ = why.message();
}

uint64_t KeptSpace::stuck_bytes() const {
  uint64_t sum = 0;
  for (const auto& [file, bytes] : put_off_) sum += bytes;
  return sum;
}

}  // namespace flotilla::storage
