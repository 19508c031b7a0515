#include "tests/sim/broker/copy_ledger.h"

#include <algorithm>
#include <iterator>
#include <limits>

#include "storage/base/limits.h"

namespace flotilla::sim::broker {
namespace {

constexpr char kCopyEqualsSource[] = "a copy equals its source";
constexpr char kBarrierIsFinal[] = "a barrier ends the writes of earlier modes";
constexpr char kPromotedCopyKeepsWrites[] = "a promoted copy has exactly the accepted writes";
constexpr uint64_t kSourceKeys = 8;

}  // namespace

void CopyLedger::GrowSource(size_t index, Random& random) {
  Generation& grown = generations_[index];
  const bool gap = random.OneIn(2);
  const uint64_t gap_max = random.OneIn(20) ? uint64_t{3} * flotilla::limits::kGapOffsetsMax : 10;
  if (gap) grown.source_end += static_cast<int64_t>(random.Between(1, gap_max));
  const auto append_ms = static_cast<int64_t>(1'000'000 + next_number_);
  for (uint64_t count = random.Between(gap ? 0 : 1, 5); count > 0; --count) {
    grown.source[grown.source_end++] = {.number = next_number_++, .key = std::to_string(random.Below(kSourceKeys)), .append_ms = append_ms};
  }
}

void CopyLedger::EndGeneration(int64_t end) {
  const Generation& last = generations_.back();
  if (end < std::max(last.begin, last.acknowledged_end)) {
    verdict_.Violated(kBarrierIsFinal, "a barrier returned ", end, ", and the log is known to reach ",
                      std::max(last.begin, last.acknowledged_end));
  }
  generations_.push_back({.copied = !last.copied, .begin = end, .source_end = end});
}

size_t CopyLedger::GenerationAt(int64_t offset) const {
  size_t index = current();
  while (generations_[index].begin > offset) --index;
  return index;
}

int64_t CopyLedger::EndOf(size_t index) const {
  return index == current() ? std::numeric_limits<int64_t>::max() : generations_[index + 1].begin;
}

void CopyLedger::Copied(size_t index, int64_t end) {
  generations_[index].acknowledged_end = std::max(generations_[index].acknowledged_end, end);
  if (end > EndOf(index)) verdict_.Violated(kBarrierIsFinal, "a copier reached ", end, " after a barrier at ", EndOf(index));
}

void CopyLedger::Written(uint64_t number, int64_t offset) {
  Generation& holder = generations_[GenerationAt(offset)];
  holder.acknowledged_end = std::max(holder.acknowledged_end, offset + 1);
  if (holder.copied || !holder.opened)
    verdict_.Violated(kBarrierIsFinal, "write ", number, " got offset ", offset, " in a topic that is not writable");
  NoteWrite(number, offset);
}

void CopyLedger::NoteWrite(uint64_t number, int64_t offset) {
  const auto [known, is_new] = writes_.emplace(offset, number);
  if (known->second != number)
    verdict_.Violated(kPromotedCopyKeepsWrites, "offset ", offset, " has writes ", known->second, " and ", number);
  if (is_new && !appended_.insert(number).second) verdict_.Violated(kPromotedCopyKeepsWrites, "write ", number, " was appended twice");
  if (rejected_.contains(number)) verdict_.Violated(kPromotedCopyKeepsWrites, "the rejected write ", number, " is at offset ", offset);
}

void CopyLedger::Rejected(uint64_t number) {
  rejected_.insert(number);
  if (appended_.contains(number)) verdict_.Violated(kPromotedCopyKeepsWrites, "write ", number, " was read, and then rejected");
}

void CopyLedger::Fetched(int64_t from, int64_t next, const Records& records, int64_t high_watermark) {
  while (from < next) {
    const size_t index = GenerationAt(from);
    const int64_t to = std::min(next, EndOf(index));
    Generation& read = generations_[index];
    read.acknowledged_end = std::max(read.acknowledged_end, to);
    if (!read.opened) verdict_.Violated(kBarrierIsFinal, "the log reaches ", to, " after a barrier at ", read.begin);
    read.copied ? CheckCopied(index, from, to, records, high_watermark) : CheckWritten(from, to, records);
    from = to;
  }
}

void CopyLedger::CheckCopied(size_t index, int64_t from, int64_t next, const Records& records, int64_t high_watermark) {
  const Generation& read = generations_[index];
  if (next > read.source_end) verdict_.Violated(kCopyEqualsSource, "the copy reaches ", next, ", and its source ", read.source_end);
  for (auto at = records.lower_bound(from); at != records.lower_bound(next); ++at) {
    const auto original = read.source.find(at->first);
    if (original != read.source.end() && original->second == at->second) continue;
    verdict_.Violated(kCopyEqualsSource, "offset ", at->first, " has record ", at->second.number, " of time ", at->second.append_ms);
  }
  for (auto at = read.source.lower_bound(from); at != read.source.lower_bound(next); ++at) {
    if (records.contains(at->first) || (compacted_ && IsReplaced(at->first, at->second.key, high_watermark))) continue;
    verdict_.Violated(kCopyEqualsSource, "record ", at->second.number, " is missing at offset ", at->first);
  }
}

void CopyLedger::CheckWritten(int64_t from, int64_t next, const Records& records) {
  const auto first = records.lower_bound(from);
  const auto last = records.lower_bound(next);
  if (std::distance(first, last) != next - from)
    verdict_.Violated(kPromotedCopyKeepsWrites, "there is a gap between ", from, " and ", next);
  for (auto at = first; at != last; ++at) NoteWrite(at->second.number, at->first);
}

bool CopyLedger::IsReplaced(int64_t offset, const std::string& key, int64_t high_watermark) const {
  for (size_t index = 0; index <= current(); ++index) {
    const Records& source = generations_[index].source;
    const int64_t end = std::min(EndOf(index), high_watermark);
    for (auto at = source.upper_bound(offset); at != source.end() && at->first < end; ++at) {
      if (at->second.key == key) return true;
    }
  }
  return false;
}

}  // namespace flotilla::sim::broker
