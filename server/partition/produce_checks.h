// What the two halves of ProducePath share. produce_checks.cc decides whether a batch is appended, and produce.cc proposes and answers.
#pragma once

#include <optional>
#include <string_view>

#include "server/partition/produce.h"

namespace flotilla::partition {

SequencedBatch SequenceOf(const ProduceCall& call);

// Of a call with a condition on its key.
std::string_view OnlyKeyOf(const ProduceCall& call);

// Absent: the key has no record.
struct KeyOffsets {
  std::optional<Offset> expected;
  std::optional<Offset> actual;
};
Status KeyChanged(const KeyOffsets& offsets);

}  // namespace flotilla::partition
