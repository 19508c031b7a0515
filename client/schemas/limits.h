// Schemas and records come from strangers, so everything about them has a limit. client/docs/schemas.md lists those that users notice.
#pragma once

#include <cstddef>

namespace flotilla::schemas {

// --- Schemas

inline constexpr size_t kSchemaBytesMax = size_t{1} << 20;
// The schemas that one schema refers to, directly or not, and their text.
inline constexpr size_t kReferencesMax = 256;
inline constexpr size_t kReferencedBytesMax = size_t{4} << 20;
// libprotobuf compares each reserved or extension range of a type with all others.
inline constexpr int kProtobufRangesMax = 256;
// libprotobuf's parser has no limit of its own.
inline constexpr size_t kProtobufNestingMax = 64;
inline constexpr size_t kPatternsMax = 256;

// --- JSON and records

// Of arrays and objects in any JSON text. An Avro record inside another takes three or four levels of its schema.
inline constexpr size_t kJsonDepthMax = 256;
// JSON that is parsed to a tree, which takes up to 30 times its size.
inline constexpr size_t kJsonTreeBytesMax = size_t{4} << 20;
// Of the values in a record. libprotobuf has the same limit.
inline constexpr size_t kRecordDepthMax = 100;
static_assert(2 * kRecordDepthMax < kJsonDepthMax, "a decoded record can be encoded again");
inline constexpr size_t kDecodedBytesMax = size_t{32} << 20;
// How much larger than the records their JSON may be. A null takes one byte in Avro, and its field's name in JSON.
inline constexpr size_t kDecodedGrowthMax = 256;
inline constexpr size_t kDecodedBaseBytes = size_t{256} << 10;

// --- Comparisons

// Of the steps through two schemas, or through a JSON Schema and a value. References make it independent of the nesting of the text.
inline constexpr size_t kRecursionMax = 512;
// The Budget of one request: a few seconds.
inline constexpr size_t kComparisonBudget = size_t{256} << 20;
inline constexpr size_t kProblemsMax = 10;

// --- The registry

inline constexpr size_t kSubjectBytesMax = 512;
// Every gateway holds the registry in memory.
inline constexpr size_t kRegistryVersionsMax = 100'000;
inline constexpr size_t kRegistryBytesMax = size_t{256} << 20;
inline constexpr size_t kResponseBytesMax = size_t{16} << 20;

}  // namespace flotilla::schemas
