// Builds the payloads that one step of compaction or indexing writes, from the records that it gathered. Pure.
#pragma once

#include <cstdint>
#include <vector>

#include "server/partition/compaction/gather.h"
#include "server/partition/config.h"

namespace flotilla::partition {

struct CompactionRule {
  LogIndex segment;
  int64_t now_ms = 0;
  Offset end;  // of the compaction
  size_t entry_bytes = limits::kCompactedEntryBytes;
};

// Whether the record is a tombstone that was compacted at least `tombstone_retention_ms` ago.
bool IsExpiredTombstone(const Gathered::Record& record, const PartitionConfig& config, int64_t now_ms);

// Returns at least one compacted entry. Expired tombstones are dropped, but see PartitionConfig::keeps_last_record. LIMIT_EXCEEDED: a
// record fits into no entry.
Result<std::vector<Bytes>> MakeCompactedEntries(const Gathered& gathered, const PartitionConfig& config, const CompactionRule& rule);

// A FoundKeys with the last position of each key.
Bytes MakeKeyList(const Gathered& gathered, int64_t now_ms);

}  // namespace flotilla::partition
