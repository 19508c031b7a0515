// The list of what a copy lacks.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "flotilla/v1/metadata.pb.h"

namespace flotilla::copy {

v1::CopyHole MakeHole(v1::CopyHoleKind kind, int32_t partition, int64_t first_offset, int64_t end_offset, int64_t time_ms = 0);

// The records should exist, and cannot be copied. A trim is no loss: the source was told to delete them.
bool IsLoss(const v1::CopyHole& hole);
// A copy can pass it as a gap.
inline bool IsSkippable(const v1::CopyHole& hole) { return IsLoss(hole) || hole.kind() == v1::COPY_HOLE_KIND_TRIMMED; }

bool IsUnfinishedRestore(const v1::Topic& topic);
// MISSING, of unknown extent. Partition -1 is the whole topic.
inline v1::CopyHole UnknownLoss(int32_t partition) { return MakeHole(v1::COPY_HOLE_KIND_MISSING, partition, 0, 0); }
inline bool IsUnknownLoss(const v1::CopyHole& hole) { return hole.kind() == v1::COPY_HOLE_KIND_MISSING && hole.offset_count() == 0; }

// Adds those holes of the source that a copy of it has too. Returns whether `info` changed.
bool InheritHoles(const std::vector<v1::CopyHole>& of_source, v1::CopyInfo* info);

// Adds the hole, unless a listed one of its kind and partition covers it. Returns whether `info` changed. At the limit of 1,000, holes are
// merged, first within a partition and then across partitions; none is dropped. A merged hole is accepted only if all its parts were.
// A hole with an empty range is an event of unknown extent: an accepted one does not cover its recurrence.
bool AddHole(const v1::CopyHole& hole, v1::CopyInfo* info);

// For people: "partition 2: offsets 100 to 249 were trimmed before they were copied".
std::string DescribeHole(const v1::CopyHole& hole);

}  // namespace flotilla::copy
