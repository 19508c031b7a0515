// Fields of produce requests that a broker must not skip if it does not know them, because the append would ignore their meaning.
//
//   default: RefuseUnknown(Unskippable::kCondition, in.field(), "ProduceItem", &item->refusal); in.Skip();
//
// Their field numbers are reserved in proto/flotilla/v1/produce.proto (conditions) and records.proto (what a batch is, such as a part of a
// transaction). Forwarded appends use the same numbers. All other unknown fields are skipped, as generated code does.
#pragma once

#include <cstdint>
#include <string>

#include "server/errors/refusal.h"
#include "storage/base/status.h"

namespace flotilla::broker {

enum class Unskippable : uint8_t { kCondition, kBatchAttribute };

constexpr bool MustBeKnown(Unskippable kind, uint32_t field) {
  return kind == Unskippable::kCondition ? field >= 32 && field <= 63 : field >= 18 && field <= 24;
}

// Sets `refusal` to UNSUPPORTED (message, field) if `field` is of this kind. The first refusal stays.
inline void RefuseUnknown(Unskippable kind, uint32_t field, const char* message, Status* refusal) {
  if (!refusal->ok() || !MustBeKnown(kind, field)) return;
  *refusal = Refuse(Refusal::kUnsupported, "field " + std::to_string(field) + " of " + message + " is " +
                                               (kind == Unskippable::kCondition ? "a condition" : "an attribute") +
                                               " that this broker does not know, so nothing was appended; "
                                               "upgrade the brokers, or leave it out")
                 .With("message", message)
                 .With("field", uint64_t{field});
}

}  // namespace flotilla::broker
