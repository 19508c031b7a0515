// Batches of values, for the tests of the engine and its ends.
#pragma once

#include <string>
#include <vector>

#include "client/copy/chunk.h"
#include "flotilla/v1/records.pb.h"

namespace flotilla::copy {

// Its append time is 1,000 plus its base offset.
inline Batch BatchOfValues(int64_t base_offset, const std::vector<std::string>& values, client::Codec codec = client::Codec::kNone) {
  v1::RecordSet records;
  for (const std::string& value : values) records.add_records()->set_value(value);
  const Batch batch{.base_offset = base_offset, .record_count = records.records_size(), .append_timestamp_ms = 1000 + base_offset};
  return WithRecords(batch, Bytes(records.SerializeAsString()), codec);
}

inline v1::RecordSet RecordSetOfBatch(const Batch& batch) {
  const bool compressed = batch.codec != client::Codec::kNone;
  const Bytes bytes = compressed ? *client::Decompress(batch.codec, batch.content.view(), batch.uncompressed_bytes) : batch.content;
  v1::RecordSet records;
  return records.ParseFromString(std::string(bytes.view())) ? records : v1::RecordSet();
}

// "OFFSET=VALUE" for each record.
inline std::vector<std::string> OffsetsAndValues(const std::vector<Batch>& batches) {
  std::vector<std::string> all;
  for (const Batch& batch : batches) {
    const v1::RecordSet records = RecordSetOfBatch(batch);
    for (int i = 0; i < records.records_size(); ++i)
      all.push_back(std::to_string(batch.base_offset + i) + "=" + records.records(i).value());
  }
  return all;
}

}  // namespace flotilla::copy
