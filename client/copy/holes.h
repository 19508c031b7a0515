// The list of what a copy lacks.
#pragma once

#include <string>

#include "flotilla/v1/metadata.pb.h"

namespace flotilla::copy {

// Adds the hole, unless a listed one of its kind and partition covers it. Returns whether `info` changed. At the limit of 1,000, holes are
// merged, first within a partition and then across partitions; none is dropped. A merged hole is accepted only if all its parts were.
// A hole with an empty range is an event of unknown extent: an accepted one does not cover its recurrence.
bool AddHole(const v1::CopyHole& hole, v1::CopyInfo* info);

// For people: "partition 2: offsets 100 to 249 were trimmed before they were copied".
std::string DescribeHole(const v1::CopyHole& hole);

}  // namespace flotilla::copy
