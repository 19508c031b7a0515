// The fixed limits of the routes under /topics/. client/docs/http-records.md lists those that users notice.
#pragma once

#include <cstddef>
#include <cstdint>

#include "client/gateway/cluster/limits.h"
#include "storage/base/clock.h"

namespace flotilla::gateway::web {

// --- Produce

// The response lists every record, with about 35 bytes each.
inline constexpr size_t kProduceRecordsMax = 250'000;
// A larger record has a batch of its own.
inline constexpr size_t kProduceBatchBytesMax = size_t{512} << 10;
// Per queue and leader. With two, the next call is being sent while the node syncs the previous one.
inline constexpr size_t kProduceCallsInFlightMax = 2;
// A partition without a leader holds its call this long, and with it the other batches of that call.
inline constexpr Duration kProduceCallTimeout = std::chrono::seconds(10);

// --- Reads

// One ListOffsets call resolves all start positions, and a cursor fits into a header.
inline constexpr size_t kReadPartitionsMax = kCallItemsMax;
inline constexpr int64_t kPageRecordsDefault = 100;
inline constexpr int64_t kPageRecordsMax = 10'000;
// A page ends at the first of these three, once it has made progress.
inline constexpr size_t kPageBytesMax = size_t{4} << 20;
inline constexpr size_t kPageFetchedBytesMax = size_t{64} << 20;
inline constexpr Duration kPageDuration = std::chrono::seconds(1);
inline constexpr int64_t kTruncateBytesMin = 16;
inline constexpr size_t kFieldFiltersMax = 8;
inline constexpr size_t kIntegerHeadersMax = 32;
// Proxies limit the size of response headers, and Link repeats the cursor.
inline constexpr size_t kLinkHeaderBytesMax = 1024;
// Reserved for a response of one record: the default of a topic's record_bytes_max.
inline constexpr size_t kOneRecordBytes = size_t{1} << 20;

// --- Event streams

// Below the idle timeouts of common proxies.
inline constexpr Duration kStreamKeepAlive = std::chrono::seconds(10);
// How often a stream checks for new partitions.
inline constexpr Duration kStreamMetadataInterval = std::chrono::seconds(5);
// The client then reconnects, and its credentials are checked again.
inline constexpr Duration kStreamDurationMax = std::chrono::minutes(10);
// A long poll reserves no memory, so it reads little.
inline constexpr size_t kStreamPollBytes = size_t{128} << 10;
// With more partitions an id on every event would be larger than most records.
inline constexpr size_t kStreamIdPartitionsMax = 16;

}  // namespace flotilla::gateway::web
