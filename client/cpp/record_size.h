// Record size limits that apply regardless of topic settings.
#pragma once

#include <cstddef>

#include "client/cpp/compression.h"
#include "client/cpp/error.h"
#include "client/cpp/record.h"

namespace flotilla::client {

// A request is limited to 8 MiB, including the framing of its records.
inline constexpr size_t kSentRecordBytesMax = (size_t{8} << 20) - 4096;
// What a compressed batch may hold.
inline constexpr size_t kUncompressedRecordBytesMax = size_t{32} << 20;

// For a record whose EncodedSize is above kSentRecordBytesMax: compresses it on trial. LIMIT_EXCEEDED: it does not fit into a request.
Error CheckLargeRecord(const RecordView& record, Codec codec);

}  // namespace flotilla::client
