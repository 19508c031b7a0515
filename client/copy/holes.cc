#include "client/copy/holes.h"

#include <algorithm>
#include <map>
#include <tuple>

namespace flotilla::copy {
namespace {

constexpr int kListedHolesMax = 1000;

bool HoleCovers(const v1::CopyHole& listed, const v1::CopyHole& hole) {
  if (listed.kind() != hole.kind() || listed.partition() != hole.partition()) return false;
  if (listed.accepted() && hole.first_offset() >= hole.end_offset()) return false;
  return listed.first_offset() <= hole.first_offset() && hole.end_offset() <= listed.end_offset();
}

void MergeHoleInto(const v1::CopyHole& hole, v1::CopyHole* merged) {
  const bool one_partition = hole.partition() == merged->partition();
  merged->set_partition(one_partition ? hole.partition() : -1);
  merged->set_first_offset(one_partition ? std::min(merged->first_offset(), hole.first_offset()) : 0);
  merged->set_end_offset(one_partition ? std::max(merged->end_offset(), hole.end_offset()) : 0);
  merged->set_offset_count(merged->offset_count() > 0 && hole.offset_count() > 0 ? merged->offset_count() + hole.offset_count() : 0);
  merged->set_time_ms(std::max(merged->time_ms(), hole.time_ms()));
  merged->set_accepted(merged->accepted() && hole.accepted());
}

// Merges the oldest two holes of one kind. Returns false if there are none.
bool MergeTwoHoles(bool within_partition, v1::CopyInfo* info) {
  std::map<std::tuple<int, int32_t>, int> first_index;
  for (int i = 0; i < info->holes_size(); ++i) {
    const v1::CopyHole& hole = info->holes(i);
    const auto [first, is_first] = first_index.try_emplace({hole.kind(), within_partition ? hole.partition() : 0}, i);
    if (is_first) continue;
    MergeHoleInto(hole, info->mutable_holes(first->second));
    info->mutable_holes()->DeleteSubrange(i, 1);
    return true;
  }
  return false;
}

// The subject and verb of a sentence about the hole's offsets.
std::string HoleOffsetsWere(const v1::CopyHole& hole) {
  const int64_t range = hole.end_offset() - hole.first_offset();
  const std::string count = std::to_string(hole.offset_count());
  if (range <= 0) return hole.offset_count() > 1 ? count + " offsets were" : "records were";
  if (range == 1) return "offset " + std::to_string(hole.first_offset()) + " was";
  const bool merged = hole.offset_count() > 0 && hole.offset_count() < range;
  return (merged ? count + " of the offsets " : "offsets ") + std::to_string(hole.first_offset()) + " to " +
         std::to_string(hole.end_offset() - 1) + " were";
}

}  // namespace

v1::CopyHole MakeHole(v1::CopyHoleKind kind, int32_t partition, int64_t first_offset, int64_t end_offset, int64_t time_ms) {
  v1::CopyHole hole;
  hole.set_kind(kind);
  hole.set_partition(partition);
  hole.set_first_offset(first_offset);
  hole.set_end_offset(end_offset);
  hole.set_offset_count(end_offset - first_offset);
  hole.set_time_ms(time_ms);
  return hole;
}

bool IsLoss(const v1::CopyHole& hole) {
  return hole.kind() == v1::COPY_HOLE_KIND_MISSING || hole.kind() == v1::COPY_HOLE_KIND_DAMAGED ||
         hole.kind() == v1::COPY_HOLE_KIND_NOT_REPRESENTABLE || hole.kind() == v1::COPY_HOLE_KIND_OPEN_TRANSACTION;
}

bool IsUnfinishedRestore(const v1::Topic& topic) {
  return topic.copy().origin().kind() == v1::COPY_ORIGIN_KIND_BACKUP && !topic.copy().has_promotion() &&
         topic.mode() != v1::TOPIC_MODE_WRITABLE;
}

bool InheritHoles(const std::vector<v1::CopyHole>& of_source, v1::CopyInfo* info) {
  bool changed = false;
  for (const v1::CopyHole& hole : of_source) {
    // An accepted hole of tombstones would also accept those that this copy misses.
    const bool travels = IsSkippable(hole) || hole.kind() == v1::COPY_HOLE_KIND_NOT_COPIED ||
                         (hole.kind() == v1::COPY_HOLE_KIND_MISSED_TOMBSTONES && !hole.accepted());
    // A merged hole has the time of its latest part.
    const auto has_it = [&hole](const v1::CopyHole& listed) {
      return listed.kind() == hole.kind() && listed.first_offset() == listed.end_offset() && listed.time_ms() >= hole.time_ms() &&
             (listed.partition() < 0 || listed.partition() == hole.partition());
    };
    if (travels && std::ranges::none_of(info->holes(), has_it)) changed |= AddHole(hole, info);
  }
  return changed;
}

bool AddHole(const v1::CopyHole& hole, v1::CopyInfo* info) {
  for (const v1::CopyHole& listed : info->holes()) {
    if (HoleCovers(listed, hole)) return false;
  }
  *info->add_holes() = hole;
  while (info->holes_size() > kListedHolesMax) {
    if (!MergeTwoHoles(/*within_partition=*/true, info) && !MergeTwoHoles(/*within_partition=*/false, info)) break;
  }
  return true;
}

std::string DescribeHole(const v1::CopyHole& hole) {
  const std::string where = hole.partition() < 0 ? "" : "partition " + std::to_string(hole.partition()) + ": ";
  const bool has_range = hole.first_offset() < hole.end_offset();
  if (IsUnknownLoss(hole)) {
    return where.empty() ? "an unknown number of records is missing, as in an unfinished restore"
                         : where + "its folder is missing in the object store, or `flotilla tier verify` finds two histories in it";
  }
  switch (hole.kind()) {
    case v1::COPY_HOLE_KIND_TRIMMED:
      return where + HoleOffsetsWere(hole) + " trimmed before " + (hole.end_offset() - hole.first_offset() == 1 ? "it was" : "they were") +
             " copied";
    case v1::COPY_HOLE_KIND_MISSED_TOMBSTONES:
      return where + "the source may have removed tombstones before they were copied, so the copy may have deleted keys";
    case v1::COPY_HOLE_KIND_RECREATED:
      return where + "the source topic was deleted and created again" + (where.empty() ? "" : ", or its log was truncated");
    case v1::COPY_HOLE_KIND_DIVERGED:
      return where + (has_range ? HoleOffsetsWere(hole) : "records were") + " copied and then lost at the source, which reuses offsets";
    case v1::COPY_HOLE_KIND_NOT_COPIED: return where + HoleOffsetsWere(hole) + " not copied before the promotion";
    case v1::COPY_HOLE_KIND_MISSING: return where + HoleOffsetsWere(hole) + " in no file";
    case v1::COPY_HOLE_KIND_DAMAGED: return where + HoleOffsetsWere(hole) + " in a damaged file";
    case v1::COPY_HOLE_KIND_NOT_REPRESENTABLE:
      return where + HoleOffsetsWere(hole) +
             " not representable: a record has at most 8 MiB when compressed, and 1,000 headers, named in UTF-8 without NUL";
    case v1::COPY_HOLE_KIND_OPEN_TRANSACTION: return where + HoleOffsetsWere(hole) + " behind an open transaction";
    default: return where + "a hole of a kind that this version does not know (" + std::to_string(hole.kind()) + ")";
  }
}

}  // namespace flotilla::copy
