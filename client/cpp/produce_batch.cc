#include "client/cpp/produce_batch.h"

#include <algorithm>
#include <string_view>

#include "client/cpp/group_support.h"
#include "client/cpp/wire_walk.h"
#include "proto/partitioner.h"
#include "storage/base/text.h"
#include "storage/base/utf8.h"

namespace flotilla::client {
namespace {

constexpr std::string_view kRecordTooLarge = "RECORD_TOO_LARGE";
constexpr std::string_view kTimestampOutOfRange = "TIMESTAMP_OUT_OF_RANGE";
constexpr std::string_view kCorruptRecords = "CORRUPT_RECORDS";
constexpr uint32_t kHeaderKeyField = 1;  // Header.key
constexpr uint32_t kKeyField = 1;        // Record.key
constexpr uint32_t kHeadersField = 3;    // Record.headers
constexpr uint32_t kTimestampField = 4;  // Record.timestamp_ms

// The end of the record at the current position in a record set.
size_t EndOf(std::string_view set, const WireWalk& walk) {
  return static_cast<size_t>(walk.bytes().data() + walk.bytes().size() - set.data());
}

// Bytes of the first `count` records of a set.
size_t BytesOf(std::string_view set, int32_t count) {
  size_t end = 0;
  for (WireWalk walk(set); count > 0 && walk.Next(); --count) end = EndOf(set, walk);
  return end;
}

std::optional<int64_t> TimestampOf(std::string_view record) {
  std::optional<int64_t> timestamp_ms;
  for (WireWalk walk(record); walk.Next();) {
    if (walk.field() == kTimestampField && walk.is_number()) timestamp_ms = walk.number();
  }
  return timestamp_ms;
}

Error Refuse(const Error& refusal, std::string message) {
  return Error(refusal.code(), refusal.reason(), refusal.retry(), std::move(message));
}

Error JudgeSize(std::string_view record, int64_t limit, const Error& refusal) {
  if (static_cast<int64_t>(record.size()) <= limit) return {};
  return Refuse(refusal,
                "the record takes " + std::to_string(record.size()) + " bytes; the limit of the topic is " + std::to_string(limit));
}

// `refused_ms` is the timestamp that the broker has named. It shows whether `limit_ms` is the upper or the lower limit.
Error JudgeTime(std::string_view record, int64_t refused_ms, int64_t limit_ms, const Error& refusal) {
  const std::optional<int64_t> timestamp_ms = TimestampOf(record);
  if (!timestamp_ms) return {};
  if (refused_ms == -1) return timestamp_ms == -1 ? Refuse(refusal, "the timestamp -1 stands for no timestamp; leave it out") : Error();
  const bool is_upper = refused_ms > limit_ms;
  if (is_upper ? *timestamp_ms <= limit_ms : *timestamp_ms >= limit_ms) return {};
  return Refuse(refusal, "the record has the timestamp " + std::to_string(*timestamp_ms) + "; the broker takes those " +
                             (is_upper ? "up to " : "from ") + std::to_string(limit_ms) +
                             ", is it in milliseconds since 1970, and are the clocks right?");
}

Error JudgeHeaders(std::string_view record, int64_t limit, const Error& refusal) {
  int64_t headers = 0;
  for (WireWalk walk(record); walk.Next();) headers += walk.field() == kHeadersField ? 1 : 0;
  if (headers <= limit) return {};
  return Refuse(refusal, "the record has " + std::to_string(headers) + " headers; the limit is " + std::to_string(limit));
}

// A printable header name, with non-text bytes escaped.
std::string Readable(std::string_view name) {
  constexpr size_t kShown = 40;
  return EscapeBytes(name.substr(0, kShown)) + (name.size() > kShown ? "..." : "");
}

Error JudgeHeaderNames(std::string_view record, const Error& refusal) {
  for (WireWalk walk(record); walk.Next();) {
    if (walk.field() != kHeadersField || !walk.is_bytes()) continue;
    for (WireWalk header(walk.bytes()); header.Next();) {
      if (header.field() != kHeaderKeyField || !header.is_bytes() || IsUtf8(header.bytes())) continue;
      return Refuse(refusal,
                    "the header name \"" + Readable(header.bytes()) + "\" is not UTF-8, and many readers could not decode the record");
    }
  }
  return {};
}

std::optional<std::string_view> KeyOf(std::string_view record) {
  for (WireWalk walk(record); walk.Next();) {
    if (walk.field() == kKeyField && walk.is_bytes()) return walk.bytes();
  }
  return std::nullopt;
}

Error JudgeKeyPresent(std::string_view record, const Error& refusal) {
  return KeyOf(record) ? Error() : Refuse(refusal, "the record has no key; a compacted topic needs one");
}

Error JudgeKeySize(std::string_view record, int64_t limit, const Error& refusal) {
  const size_t bytes = KeyOf(record).value_or("").size();
  if (static_cast<int64_t>(bytes) <= limit) return {};
  return Refuse(refusal, "the key has " + std::to_string(bytes) + " bytes; the limit in a compacted topic is " + std::to_string(limit));
}

Error JudgeKeyPartition(std::string_view record, BatchTarget target, const Error& refusal) {
  const std::optional<std::string_view> key = KeyOf(record);
  if (!key || PartitionForKey(*key, target.partition_count) == target.partition) return {};
  return Refuse(refusal, "the key does not belong in partition " + std::to_string(target.partition) +
                             "; in a compacted topic the key chooses the partition, so leave the partition out");
}

// Neighbours with the same verdict share a part.
template <typename Judge>
std::vector<BatchPart> PartsByRecord(std::string_view set, Judge judge) {
  std::vector<BatchPart> parts;
  bool refused = false;
  for (WireWalk walk(set); walk.Next();) {
    const Error refusal = judge(walk.bytes());
    refused |= !refusal.ok();
    const bool joins = !parts.empty() && parts.back().refusal.ok() == refusal.ok() && parts.back().refusal.message() == refusal.message();
    if (joins) {
      ++parts.back().records;
    } else {
      parts.push_back({.records = 1, .refusal = refusal});
    }
  }
  if (!refused) parts.clear();
  return parts;
}

// Parts of at most so many bytes, as long as they have more than one record.
std::vector<BatchPart> PartsBySize(std::string_view set, size_t limit) {
  std::vector<BatchPart> parts;
  size_t part_begin = 0;
  size_t record_begin = 0;
  for (WireWalk walk(set); walk.Next(); record_begin = EndOf(set, walk)) {
    if (parts.empty() || EndOf(set, walk) - part_begin > limit) {
      parts.push_back({});
      part_begin = record_begin;
    }
    ++parts.back().records;
  }
  if (parts.size() == 1) parts.clear();
  return parts;
}

// For the refusals of a compacted topic.
std::vector<BatchPart> PartsByKey(std::string_view set, const Error& refusal, BatchTarget target) {
  const std::optional<std::string> field = refusal.Metadata("field");
  const std::optional<int64_t> limit = NumberIn(refusal, "limit");
  if (refusal.reason() == reasons::kLimitExceeded && limit) {
    return PartsByRecord(set, [&](std::string_view record) { return JudgeKeySize(record, *limit, refusal); });
  }
  if (field == "batch.records") return PartsByRecord(set, [&](std::string_view record) { return JudgeKeyPresent(record, refusal); });
  if (field == "partition" && target.partition_count > 0) {
    return PartsByRecord(set, [&](std::string_view record) { return JudgeKeyPartition(record, target, refusal); });
  }
  return {};
}

// Applies the rule that the refusal names to all records, which saves a round trip for each. Empty: the rule is not known here.
std::vector<BatchPart> PartsByRule(const ProduceBatch& batch, const Error& refusal, BatchTarget target) {
  const std::string_view set = batch.records.view();
  if (refusal.reason() == kRecordTooLarge) {
    const std::optional<int64_t> limit = NumberIn(refusal, "limit");
    if (limit) return PartsByRecord(set, [&](std::string_view record) { return JudgeSize(record, *limit, refusal); });
  }
  if (refusal.reason() == kCorruptRecords) {
    return PartsByRecord(set, [&](std::string_view record) { return JudgeHeaderNames(record, refusal); });
  }
  if (refusal.reason() == kTimestampOutOfRange) {
    const std::optional<int64_t> limit_ms = NumberIn(refusal, "limit_ms");
    const std::optional<int64_t> refused_ms = NumberIn(refusal, "timestamp_ms");
    if (limit_ms && refused_ms) {
      return PartsByRecord(set, [&](std::string_view record) { return JudgeTime(record, *refused_ms, *limit_ms, refusal); });
    }
  }
  // Keys are checked before duplicates are: an earlier attempt may have been appended before the topic became compacted.
  if (refusal.Metadata("record")) return batch.maybe_applied ? std::vector<BatchPart>() : PartsByKey(set, refusal, target);
  // Applies a limit on compressed bytes to the uncompressed size, so each part fits however well it compresses.
  if (const std::optional<size_t> limit = BatchLimitIn(refusal, batch.sent_bytes())) return PartsBySize(set, *limit);
  if (refusal.reason() == reasons::kLimitExceeded) {
    const std::optional<int64_t> limit = NumberIn(refusal, "limit");
    if (limit) return PartsByRecord(set, [&](std::string_view record) { return JudgeHeaders(record, *limit, refusal); });
  }
  return {};
}

}  // namespace

int32_t ProduceBatch::DueAt(MonotonicTime now) const {
  if (waiting() == 0 || deadline > now) return 0;
  const auto later = std::find_if(later_deadlines.begin(), later_deadlines.end(), [now](const auto& row) { return row.second > now; });
  return later == later_deadlines.end() ? waiting() : later->first;
}

std::unique_ptr<ProduceBatch> ProduceBatch::TakeSenders(int32_t count) {
  auto taken = std::make_unique<ProduceBatch>();
  taken->id = id;
  taken->wave = wave;
  taken->record_count = count;
  taken->deadline = deadline;
  taken->last_error = last_error;
  if (!tags.empty()) {
    taken->tags.assign(tags.begin(), tags.begin() + count);
    tags.erase(tags.begin(), tags.begin() + count);
  }
  const auto before = [count](const auto& row) { return row.first < count; };
  const auto callback = std::find_if_not(callbacks.begin(), callbacks.end(), before);
  taken->callbacks.assign(std::make_move_iterator(callbacks.begin()), std::make_move_iterator(callback));
  callbacks.erase(callbacks.begin(), callback);
  for (auto& [number, told_to] : callbacks) number -= count;
  const auto later = std::find_if_not(later_deadlines.begin(), later_deadlines.end(), before);
  taken->later_deadlines.assign(later_deadlines.begin(), later);
  if (later != later_deadlines.begin()) deadline = std::prev(later)->second;
  later_deadlines.erase(later_deadlines.begin(), later);
  for (auto& [number, at] : later_deadlines) number -= count;
  if (!later_deadlines.empty() && later_deadlines.front().first == 0) {
    deadline = later_deadlines.front().second;
    later_deadlines.erase(later_deadlines.begin());
  }
  return taken;
}

void ProduceBatch::TakeRecords(int32_t count, ProduceBatch* to) {
  const size_t bytes = BytesOf(records.view(), count);
  to->records = records.Slice(0, bytes);
  records = records.Slice(bytes, records.size() - bytes);
  record_count -= count;
  packed.reset();
}

std::unique_ptr<ProduceBatch> ProduceBatch::Tell(int32_t count) {
  std::unique_ptr<ProduceBatch> taken = TakeSenders(count);
  told += count;
  return taken;
}

std::unique_ptr<ProduceBatch> ProduceBatch::Cut(int32_t count) {
  std::unique_ptr<ProduceBatch> taken = TakeSenders(count);
  TakeRecords(count, taken.get());
  return taken;
}

std::unique_ptr<ProduceBatch> ProduceBatch::CutTold() {
  auto taken = std::make_unique<ProduceBatch>();
  taken->id = id;
  taken->wave = wave;
  taken->record_count = told;
  taken->told = told;
  TakeRecords(told, taken.get());
  told = 0;
  return taken;
}

std::optional<size_t> BatchLimitIn(const Error& refusal, size_t batch_bytes) {
  if (refusal.reason() != reasons::kLimitExceeded) return std::nullopt;
  const std::optional<int64_t> limit = NumberIn(refusal, "limit");
  const std::optional<int64_t> value = NumberIn(refusal, "value");
  // Other things have limits, too.
  if (!limit || *limit <= 0 || value != static_cast<int64_t>(batch_bytes)) return std::nullopt;
  return static_cast<size_t>(*limit);
}

std::vector<BatchPart> PartsByRefusal(const ProduceBatch& batch, const Error& refusal, BatchTarget target) {
  std::vector<BatchPart> parts = PartsByRule(batch, refusal, target);
  const std::optional<int64_t> named = NumberIn(refusal, "record");
  if (!parts.empty() || !named || batch.maybe_applied) return parts;
  int64_t number = target.records_cut;
  return PartsByRecord(batch.records.view(), [&](std::string_view) { return number++ == *named ? refusal : Error(); });
}

}  // namespace flotilla::client
