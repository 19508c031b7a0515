// The records of a ScanResponse in wire format. A scan only needs their keys, so they are never parsed. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/partition/keys/key_reads.h"
#include "storage/base/bytes.h"

namespace flotilla::broker {

struct ScanRecords {
  struct Record {
    std::string_view key;
    std::string_view encoded;  // a ScanResponse with only this record; responses can be concatenated
  };
  Bytes bytes;  // what the views point into
  std::vector<Record> records;
};

// All of `records` are present.
ScanRecords EncodeScanRecords(const std::vector<std::optional<partition::KeyedRecord>>& records, uint32_t partition);
// Decodes the response of another node. Returns nullopt if it is malformed.
std::optional<ScanRecords> DecodeScanRecords(Bytes response, std::string* next_page_token);

// How many keys to request from each partition so that they nearly always fill a page of `page_size`.
size_t ScanKeysPerPartition(size_t page_size, size_t partitions);

}  // namespace flotilla::broker
