// Reads and writes a compacted topic by key, with compare-and-set.
//
//   CompactedTopic prices(client, "prices");
//   Result<std::optional<KeyedRecord>> apple = prices.Get("apple");
//   if (!apple.ok()) return apple.error();
//   auto written = prices.Put("apple", "3", *apple ? KeyCondition::Offset((*apple)->offset) : KeyCondition::Absent());
//   if (written.error().reason() == reasons::kKeyChanged) ...     // somebody else was faster: read again
//
// Each call waits for its result, at most for the client's call_timeout (Scan: for each page). Any thread.
#pragma once

#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/cpp/client.h"
#include "client/cpp/error.h"

namespace flotilla::client {

namespace reasons {
inline constexpr std::string_view kKeyChanged = "KEY_CHANGED";
}  // namespace reasons

// The newest record of a key.
struct KeyedRecord {
  std::string key;
  std::string value;
  std::vector<std::pair<std::string, std::string>> headers = {};  // a null value is empty here
  int64_t timestamp_ms = 0;
  int32_t partition = 0;
  int64_t offset = 0;
};

// When a write is made. Default: always.
struct KeyCondition {
  enum class Kind { kAlways, kAbsent, kOffset };
  Kind kind = Kind::kAlways;
  int64_t offset = 0;

  // The key has no record, or a tombstone.
  static KeyCondition Absent() { return {.kind = Kind::kAbsent}; }
  // The newest record of the key has this offset.
  static KeyCondition Offset(int64_t offset) { return {.kind = Kind::kOffset, .offset = offset}; }
};

struct KeyReadOptions {
  // Does not wait for open transactions, and so may miss acknowledged writes.
  bool stale_ok = false;
};

struct RecordMetadata {
  int32_t partition = 0;
  int64_t offset = 0;
};

class CompactedTopic {
 public:
  // `client` outlives this. Makes no call yet.
  CompactedTopic(Client& client, std::string topic) : client_(client), topic_(std::move(topic)) {}

  // Absent: the key has no record, or a tombstone. UNSUPPORTED: the topic is not compacted.
  Result<std::optional<KeyedRecord>> Get(std::string_view key, KeyReadOptions options = {});
  // Visits the newest records of all keys with this prefix, in key order, until `visit` returns false.
  Error Scan(std::string_view prefix, const std::function<bool(const KeyedRecord&)>& visit, KeyReadOptions options = {});

  // KEY_CHANGED: the condition does not hold, and nothing was written. A retry after a lost response is deduplicated.
  Result<RecordMetadata> Put(std::string_view key, std::string_view value, KeyCondition condition = {});
  // Writes a tombstone, as Put.
  Result<RecordMetadata> Delete(std::string_view key, KeyCondition condition = {});

 private:
  // A producer id, which has one write in flight at a time.
  struct Writer {
    int64_t producer_id = 0;
    int32_t epoch = 0;
    int32_t partition_count = 0;
    int64_t next_sequence = 0;
  };
  Result<Writer> TakeWriter();
  Result<RecordMetadata> Write(std::string_view key, std::optional<std::string_view> value, KeyCondition condition);

  Client& client_;
  const std::string topic_;
  std::mutex mutex_;
  std::vector<Writer> idle_writers_;  // guarded by mutex_
};

}  // namespace flotilla::client
