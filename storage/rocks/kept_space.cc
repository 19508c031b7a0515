#include "storage/rocks/kept_space.h"

#include <glog/logging.h>

#include <algorithm>
#include <unordered_map>

namespace flotilla::storage {
namespace {

// A file is thinned when more than this part of what is needed of it can be given back.
constexpr uint64_t kThinningShare = 16;
// Files that one round changes. The janitor has other work, and a node that stops waits for the round.
constexpr size_t kFilesPerRoundMax = 256;
// A round walks over all pointers. The next one waits so many times as long as that took, within limits.
constexpr int kRestFactor = 50;
constexpr std::chrono::milliseconds kRestMin{100};
constexpr std::chrono::seconds kRestMax{10};
constexpr std::chrono::seconds kRetryAfter{30};

}  // namespace

bool KeptSpace::Due() const {
  const Time::time_point now = Time::now();
  return !deletions_ || now >= retry_at_ || (deletions_ != engine_.places().deletions() && now >= rest_until_);
}

void KeptSpace::Round() {
  deletions_ = engine_.places().deletions();
  if (Time::now() >= retry_at_) {
    for (const uint64_t file : std::exchange(put_off_, {})) judged_at_.erase(file);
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
  pointers.ForEach([&](const PointerList::Item& item) {
    Use& use = uses[item.place.file];
    use.bytes += item.bytes;
    if (use.stretches == 0 || item.place.offset - use.end >= KeptFiles::kPageBytes) ++use.stretches;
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
  pointers.ForEach([&needed](const PointerList::Item& item) {
    const auto file = needed.find(item.place.file);
    if (file != needed.end()) file->second.push_back({.begin = item.place.offset, .end = item.end()});
  });
  for (const auto& [file, extents] : needed) {
    const Status status = extents.empty() ? engine_.kept().Remove(file) : engine_.kept().Thin(file, extents);
    if (status.ok() && extents.empty()) judged_at_.erase(file);
    if (!status.ok()) PutOff(file, status);
  }
}

bool KeptSpace::HasSpaceToGive(uint64_t file, const Use& use) {
  const auto [judged, fresh] = judged_at_.try_emplace(file, use.bytes);
  if (!fresh && std::exchange(judged->second, use.bytes) == use.bytes) return false;
  // A stretch shares a page with its neighbours, on average.
  const uint64_t slack = std::max(use.bytes / kThinningShare, use.stretches * KeptFiles::kPageBytes);
  return use.stretches == 0 || engine_.kept().AllocatedBytes(file) > use.bytes + slack;
}

void KeptSpace::PutOff(uint64_t file, const Status& why) {
  if (put_off_.empty()) {
    LOG(WARNING) << "space of removed entries stays error=" << why;
    retry_at_ = Time::now() + kRetryAfter;
  }
  put_off_.push_back(file);
}

}  // namespace flotilla::storage
