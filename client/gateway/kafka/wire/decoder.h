// Decodes the structs of the message table. Internal to this folder.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "client/gateway/kafka/wire/field.h"
#include "client/gateway/kafka/wire/limits.h"
#include "client/gateway/kafka/wire/primitives.h"
#include "storage/base/bytes.h"
#include "storage/base/status.h"

namespace flotilla::gateway::wire {

// After the first failure nothing more is read or allocated. status() reports that failure.
class Decoder {
 public:
  Decoder(Bytes input, int16_t version, bool flexible)
      : input_(std::move(input)), reader_(input_.view()), version_(version), flexible_(flexible) {}

  // The visitor of ForEachField.
  template <typename T>
  void operator()(T& value, FieldSpec spec = {}) {
    if (spec.ExistsIn(version_) && !spec.is_tagged()) Read(value, spec.IsNullableIn(version_));
  }

  void SkipTaggedFields() {
    for (size_t left = ReadTagCount(); left > 0 && reader_.ok(); --left) {
      reader_.Varint();
      reader_.Take(reader_.Varint());
    }
  }

  Bytes rest() const { return Share(reader_.rest()); }

  Status status() const {
    if (reader_.ok()) return {};
    if (!over_limit_) return {Reason::kCorruptMessage, "the message is truncated, or has an invalid length or null"};
    return {Reason::kLimitExceeded, "the message has more than " + std::to_string(kElementsMax) + " elements or decodes to more than " +
                                        std::to_string(kDecodedBytesMax) + " bytes; split the request"};
  }

 private:
  // Visits a struct's fields and reads the one that has the tag.
  struct TaggedField {
    Decoder& decoder;
    uint64_t tag;

    template <typename T>
    void operator()(T& /*value*/, FieldSpec /*spec*/ = {}) const {}
    template <typename T>
    void operator()(std::optional<T>& value, FieldSpec spec = {}) const {
      if (!spec.is_tagged() || static_cast<uint64_t>(spec.tag) != tag || !spec.ExistsIn(decoder.version_)) return;
      decoder.Read(value, spec.IsNullableIn(decoder.version_));
    }
  };

  // Each Read returns false for null.
  template <typename T>
  bool Read(T& value, [[maybe_unused]] bool nullable) {
    if constexpr (std::is_enum_v<T>) {
      value = static_cast<T>(reader_.Int<std::underlying_type_t<T>>());
    } else if constexpr (std::is_integral_v<T>) {
      value = reader_.Int<T>();
    } else {
      if (nullable && reader_.Int<int8_t>() < 0) return false;
      ForEachField(value, *this);
      if (flexible_) ReadTaggedFields(value);
    }
    return true;
  }

  template <typename T>
  bool Read(std::optional<T>& value, bool nullable) {
    if (!Read(value.emplace(), nullable)) value.reset();
    return value.has_value();
  }

  template <typename T>
  bool Read(std::vector<T>& values, bool nullable) {
    const std::optional<size_t> count = ReadLength<int32_t>(nullable);
    if (!count || !Charge(*count, *count * sizeof(T))) return false;
    values.reserve(*count);
    for (size_t i = 0; i < *count && reader_.ok(); ++i) Read(values.emplace_back(), false);
    return true;
  }

  bool Read(std::string& value, bool nullable) {
    const std::optional<size_t> length = ReadLength<int16_t>(nullable);
    if (!length || !Charge(0, *length)) return false;
    value = reader_.Take(*length);
    return true;
  }

  bool Read(Bytes& value, bool nullable) {
    const std::optional<size_t> length = ReadLength<int32_t>(nullable);
    if (length) value = Share(reader_.Take(*length));
    return length.has_value();
  }

  bool Read(Uuid& value, bool /*nullable*/) {
    for (uint8_t& byte : value) byte = reader_.Int<uint8_t>();
    return true;
  }

  template <typename Struct>
  void ReadTaggedFields(Struct& value) {
    for (size_t left = ReadTagCount(); left > 0 && reader_.ok(); --left) {
      const TaggedField field = {*this, reader_.Varint()};
      const std::string_view content = reader_.Take(reader_.Varint());
      const Reader outer = std::exchange(reader_, Reader(content));
      if (outer.ok()) ForEachField(value, field);
      if (reader_.ok()) reader_ = outer;
    }
  }

  size_t ReadTagCount() {
    const uint64_t count = reader_.Varint();
    return Charge(count, 0) ? count : 0;
  }

  // Nothing for null and after a failure. Every element takes at least one byte, so no length exceeds the rest of the input.
  template <typename Prefix>
  std::optional<size_t> ReadLength(bool nullable) {
    constexpr uint64_t kLengthMax = sizeof(Prefix) == sizeof(int16_t) ? kStringBytesMax : size_t{INT32_MAX};
    constexpr uint64_t kNull = UINT64_MAX;
    const uint64_t length = flexible_ ? reader_.Varint() - 1 : static_cast<uint64_t>(int64_t{reader_.Int<Prefix>()});
    if (length == kNull && nullable) return std::nullopt;
    if (length > std::min<uint64_t>(kLengthMax, reader_.rest().size())) reader_.Fail();
    if (!reader_.ok()) return std::nullopt;
    return length;
  }

  bool Charge(size_t elements, size_t bytes) {
    if (elements > elements_left_ || bytes > bytes_left_) {
      over_limit_ = true;
      reader_.Fail();
      return false;
    }
    elements_left_ -= elements;
    bytes_left_ -= bytes;
    return true;
  }

  Bytes Share(std::string_view part) const {
    if (part.empty()) return {};
    return input_.Slice(static_cast<size_t>(part.data() - input_.data()), part.size());
  }

  const Bytes input_;
  Reader reader_;
  const int16_t version_;
  const bool flexible_;
  size_t elements_left_ = kElementsMax;
  size_t bytes_left_ = kDecodedBytesMax;
  bool over_limit_ = false;
};

}  // namespace flotilla::gateway::wire
