// A record, as a view: whoever makes it keeps the bytes alive for as long as it is used.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <tuple>

namespace flotilla::client {

struct HeaderView {
  std::string_view key;  // UTF-8
  std::string_view value;
  // Kafka's clients distinguish a null value from an empty one. `value` is empty then.
  bool value_is_null = false;
  bool operator==(const HeaderView&) const = default;

  // For `auto [key, value] = header`.
  template <size_t Index>
  std::string_view& get() {
    return Index == 0 ? key : value;
  }
  template <size_t Index>
  const std::string_view& get() const {
    return Index == 0 ? key : value;
  }
};

struct RecordView {
  // Absent: none; an empty key is a key.
  std::optional<std::string_view> key = {};
  // Absent: a tombstone, which deletes the key in a compacted topic.
  std::optional<std::string_view> value = {};
  std::span<const HeaderView> headers = {};
  // Milliseconds since 1970-01-01 UTC. Absent: the time when the leader appends it.
  std::optional<int64_t> timestamp_ms = {};
};

}  // namespace flotilla::client

template <>
struct std::tuple_size<flotilla::client::HeaderView> : std::integral_constant<size_t, 2> {};
template <size_t Index>
struct std::tuple_element<Index, flotilla::client::HeaderView> {
  using type = std::string_view;
};
