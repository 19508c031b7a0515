// Encodes the structs of the message table. Internal to this folder.
#pragma once

#include <glog/logging.h>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "client/gateway/kafka/wire/codec.h"
#include "client/gateway/kafka/wire/field.h"
#include "client/gateway/kafka/wire/limits.h"
#include "client/gateway/kafka/wire/primitives.h"
#include "storage/base/bytes.h"

namespace flotilla::gateway::wire {

class Encoder {
 public:
  Encoder(int16_t version, bool flexible) : version_(version), flexible_(flexible) {}

  // The visitor of ForEachField.
  template <typename T>
  void operator()(const T& value, FieldSpec spec = {}) {
    if (spec.ExistsIn(version_) && !spec.is_tagged()) Write(value, spec.IsNullableIn(version_));
  }

  // Headers are never flexible in their fields, so the body begins here.
  void EndHeader(bool header_has_tags, bool body_is_flexible) {
    if (header_has_tags) WriteVarint(0);
    flexible_ = body_is_flexible;
  }

  // Each Finish function ends the use of the encoder.
  Bytes FinishBytes() { return Concatenate(FinishBuffers()); }

  // The first four bytes that were written are a placeholder for the frame's size.
  Buffers FinishFrame() {
    size_t size = copied_.size() - sizeof(int32_t);
    for (const SharedField& field : shared_) size += field.bytes.size();
    CHECK_LE(size, size_t{INT32_MAX});
    PutInt(copied_.data(), static_cast<int32_t>(size));
    return FinishBuffers();
  }

 private:
  struct SharedField {
    size_t position = 0;  // in copied_
    Bytes bytes;
  };

  // Visits a struct's fields and encodes the tagged fields that have a value.
  struct TaggedFields {
    int16_t version = 0;
    std::vector<std::pair<int32_t, Bytes>> encoded;

    template <typename T>
    void operator()(const T& /*value*/, FieldSpec /*spec*/ = {}) {}
    template <typename T>
    void operator()(const std::optional<T>& value, FieldSpec spec = {}) {
      if (!value || !spec.is_tagged() || !spec.ExistsIn(version)) return;
      Encoder content(version, true);
      content.Write(*value, spec.IsNullableIn(version));
      encoded.emplace_back(spec.tag, content.FinishBytes());
    }
  };

  template <typename T>
  void Write(const T& value, [[maybe_unused]] bool nullable) {
    if constexpr (std::is_enum_v<T> || std::is_integral_v<T>) {
      WriteInt(value);
    } else {
      if (nullable) WriteInt(int8_t{1});
      ForEachField(value, *this);
      if (!flexible_) return;
      TaggedFields tagged = {.version = version_};
      ForEachField(value, tagged);
      WriteTaggedFields(tagged);
    }
  }

  template <typename T>
  void Write(const std::optional<T>& value, bool nullable) {
    if (value) {
      Write(*value, nullable);
    } else if (nullable) {
      WriteNull(T());
    } else {
      Write(T(), false);
    }
  }

  template <typename T>
  void Write(const std::vector<T>& values, bool /*nullable*/) {
    WriteLength<int32_t>(static_cast<int64_t>(values.size()));
    for (const T& value : values) Write(value, false);
  }

  void Write(const std::string& value, bool /*nullable*/) {
    const std::string_view text = std::string_view(value).substr(0, kStringBytesMax);
    WriteLength<int16_t>(static_cast<int64_t>(text.size()));
    WriteRaw(text);
  }

  void Write(const Bytes& value, bool /*nullable*/) {
    WriteLength<int32_t>(static_cast<int64_t>(value.size()));
    if (value.size() < kSharedBytesMin) {
      WriteRaw(value.view());
    } else {
      shared_.push_back({.position = copied_.size(), .bytes = value});
    }
  }

  void Write(const Uuid& value, bool /*nullable*/) {
    for (const uint8_t byte : value) WriteInt(byte);
  }

  // The argument only selects the overload.
  template <typename Struct>
  void WriteNull(const Struct& /*type*/) {
    WriteInt(int8_t{-1});
  }
  template <typename T>
  void WriteNull(const std::vector<T>& /*type*/) {
    WriteLength<int32_t>(-1);
  }
  void WriteNull(const std::string& /*type*/) { WriteLength<int16_t>(-1); }
  void WriteNull(const Bytes& /*type*/) { WriteLength<int32_t>(-1); }

  void WriteTaggedFields(const TaggedFields& tagged) {
    WriteVarint(tagged.encoded.size());
    for (const auto& [tag, content] : tagged.encoded) {
      WriteVarint(static_cast<uint64_t>(tag));
      WriteVarint(content.size());
      WriteRaw(content.view());
    }
  }

  template <typename Prefix>
  void WriteLength(int64_t length) {
    if (flexible_) {
      WriteVarint(static_cast<uint64_t>(length) + 1);
    } else {
      WriteInt(static_cast<Prefix>(length));
    }
  }

  template <typename Integer>
  void WriteInt(Integer value) {
    copied_.SetEnd(PutInt(copied_.Reserve(sizeof value), value));
  }
  void WriteVarint(uint64_t value) { copied_.SetEnd(PutVarint(copied_.Reserve(kVarintBytesMax), value)); }
  void WriteRaw(std::string_view bytes) { copied_.SetEnd(PutRaw(copied_.Reserve(bytes.size()), bytes)); }

  Buffers FinishBuffers() {
    const Bytes copied = copied_.Finish();
    Buffers buffers;
    buffers.reserve(2 * shared_.size() + 1);
    size_t position = 0;
    for (SharedField& field : shared_) {
      buffers.push_back(copied.Slice(position, field.position - position));
      buffers.push_back(std::move(field.bytes));
      position = field.position;
    }
    if (position < copied.size()) buffers.push_back(copied.Slice(position, copied.size() - position));
    return buffers;
  }

  const int16_t version_;
  bool flexible_;
  OutputBuffer copied_;
  std::vector<SharedField> shared_;
};

}  // namespace flotilla::gateway::wire
