// A flotilla.v1.ProduceRequest that is decoded but not validated. Its records are bytes, in the buffers in which they go to the log.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "server/broker/fence.h"
#include "server/partition/batch.h"
#include "storage/base/status.h"

namespace flotilla::broker {

// RecordBatch without what the broker writes.
struct RawBatch {
  int32_t codec = 0;
  int32_t record_count = 0;
  int32_t uncompressed_bytes = 0;
  std::optional<uint32_t> crc32c;
  int64_t producer_id = 0;
  int32_t producer_epoch = 0;
  int64_t base_sequence = 0;
  bool sequence_wraps = false;
  bool accept_unknown_producer = false;
  bool deduplicate_by_sequence = false;
  int32_t kafka_size_bytes = 0;
  // Of `records`, or of `compressed_records`.
  std::optional<partition::RecordBuffer> content;
  bool compressed = false;
};

// A CopyAppend.
struct RawCopyAppend {
  int32_t mode_epoch = 0;
  int64_t expected_end_offset = 0;
  int64_t base_offset = 0;
  int64_t append_timestamp_ms = 0;
  int32_t timestamp_type = 0;
  bool barrier = false;
};

struct RawItem {
  // OK, or why it cannot be taken although the request can be read: CORRUPT_RECORDS for records given twice, UNSUPPORTED for a
  // condition or an attribute of the batch that is not known.
  Status refusal;
  std::optional<int32_t> partition;
  std::optional<RawBatch> batch;
  std::optional<int64_t> expected_next_offset;
  std::optional<int64_t> expected_key_offset;
  bool expected_key_absent = false;
  std::optional<RawCopyAppend> copy;
};

// A TopicRef.
struct RawTopic {
  std::string name;
  std::string topic_namespace;
  std::string topic_id;
};

struct RawProduce {
  // OK, or why it cannot be taken although it can be read: LIMIT_EXCEEDED for too many items; these are left out.
  // UNSUPPORTED for a condition that is not known.
  Status refusal;
  RawTopic topic;
  std::vector<RawItem> items;
  int32_t acks = 0;
  int32_t partition_count = 0;
  std::optional<Fence> fence;
  int64_t transaction_id = 0;
};

}  // namespace flotilla::broker
