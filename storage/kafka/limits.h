// The nodes' limits for one batch and one record (flotilla/v1/records.proto).
#pragma once

#include <cstddef>
#include <cstdint>

namespace flotilla::kafka_batch {

inline constexpr size_t kBatchBytesMax = size_t{32} << 20;
inline constexpr int32_t kBatchRecordsMax = 1 << 20;
inline constexpr int32_t kRecordHeadersMax = 1000;

}  // namespace flotilla::kafka_batch
