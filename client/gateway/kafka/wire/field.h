// The notation of the message table. A message is a plain struct whose Fields lists its members in wire order:
//
//   struct HeartbeatRequest {
//     std::string group_id;
//     std::optional<std::string> group_instance_id;
//
//     static void Fields(auto& m, auto& field) {
//       field(m.group_id);
//       field(m.group_instance_id, Since(3).Nullable());
//     }
//   };
//
// A member's C++ type gives its wire type: bool, intN_t, ErrorCode, Uuid, std::string, Bytes (for `bytes` and `records`), std::vector,
// or a struct. A member that a version lacks is not encoded, and keeps its default when decoded.
//
// A nullable field is a std::optional and defaults to null. In a version that has no null, null is encoded as empty. A nullable field
// whose null means the same as empty is a plain member: null is decoded as empty and never encoded.
//
// A tagged field is a std::optional and is encoded if it has a value. Fields lists tags in ascending order.
#pragma once

#include <array>
#include <cstdint>

namespace flotilla::gateway::wire {

using Uuid = std::array<uint8_t, 16>;

// A version that is never reached.
inline constexpr int16_t kNever = INT16_MAX;

struct FieldSpec {
  int16_t first_version = 0;
  int16_t last_version = kNever;
  int16_t first_nullable_version = kNever;
  int32_t tag = -1;

  constexpr FieldSpec Until(int16_t version) const { return {first_version, version, first_nullable_version, tag}; }
  constexpr FieldSpec NullableSince(int16_t version) const { return {first_version, last_version, version, tag}; }
  constexpr FieldSpec Nullable() const { return NullableSince(0); }
  constexpr FieldSpec Tag(int32_t number) const { return {first_version, last_version, first_nullable_version, number}; }

  constexpr bool ExistsIn(int16_t version) const { return first_version <= version && version <= last_version; }
  constexpr bool IsNullableIn(int16_t version) const { return version >= first_nullable_version; }
  constexpr bool is_tagged() const { return tag >= 0; }
};

// All bounds are inclusive.
constexpr FieldSpec Since(int16_t version) { return {.first_version = version}; }
constexpr FieldSpec Until(int16_t version) { return FieldSpec().Until(version); }
constexpr FieldSpec NullableSince(int16_t version) { return FieldSpec().NullableSince(version); }
constexpr FieldSpec Nullable() { return FieldSpec().Nullable(); }

}  // namespace flotilla::gateway::wire
