#include "client/copy/account.h"

#include <algorithm>

#include "client/copy/holes.h"

namespace flotilla::copy {
namespace {

// Keeps `ranges` ascending and apart.
void AddRange(Account::Range range, std::vector<Account::Range>* ranges) {
  if (range.first >= range.end) return;
  const auto first = std::ranges::lower_bound(*ranges, range.first, {}, &Account::Range::end);
  const auto end = std::ranges::upper_bound(*ranges, range.end, {}, &Account::Range::first);
  if (first != end) range = {.first = std::min(range.first, first->first), .end = std::max(range.end, (end - 1)->end)};
  ranges->insert(ranges->erase(first, end), range);
}

}  // namespace

void Account::Declare(const std::string& topic, int32_t partition, Range range) {
  AddRange(range, &partitions_[{topic, partition}].declared);
}

void Account::Deliver(const std::string& topic, int32_t partition, Range range) {
  AddRange(range, &partitions_[{topic, partition}].covered);
}

void Account::AddHole(const std::string& topic, const v1::CopyHole& hole, std::string place) {
  // A merged hole also spans offsets that exist, and those of the other kinds are reused.
  const bool exact = hole.offset_count() == hole.end_offset() - hole.first_offset() && IsSkippable(hole);
  if (exact) Deliver(topic, hole.partition(), {.first = hole.first_offset(), .end = hole.end_offset()});
  holes_.push_back({.topic = topic, .hole = hole, .place = std::move(place)});
}

std::vector<TopicHole> Account::Holes() const {
  std::vector<TopicHole> holes = holes_;
  for (const auto& [key, partition] : partitions_) {
    for (const Range& declared : partition.declared) {
      auto covered = std::ranges::upper_bound(partition.covered, declared.first, {}, &Range::end);
      for (int64_t offset = declared.first; offset < declared.end; offset = (covered++)->end) {
        const int64_t end = covered == partition.covered.end() ? declared.end : std::min(covered->first, declared.end);
        if (offset < end) holes.push_back({.topic = key.first, .hole = MakeHole(v1::COPY_HOLE_KIND_MISSING, key.second, offset, end)});
        if (covered == partition.covered.end()) break;
      }
    }
  }
  return holes;
}

std::vector<std::string> Account::Losses() const {
  std::vector<std::string> losses = losses_;
  for (const TopicHole& one : Holes()) {
    if (!IsLoss(one.hole) || one.hole.accepted()) continue;
    losses.push_back("topic " + one.topic + ", " + DescribeHole(one.hole) + (one.place.empty() ? "" : ": " + one.place));
  }
  return losses;
}

}  // namespace flotilla::copy
