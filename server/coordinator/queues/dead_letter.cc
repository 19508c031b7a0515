#include "server/coordinator/queues/dead_letter.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include <array>
#include <charconv>
#include <utility>

#include "server/coordinator/queues/limits.h"
#include "server/errors/refusal.h"
#include "server/partition/limits.h"
#include "storage/base/compression.h"

namespace flotilla::queues {
namespace {

// A dead letter ends with these headers, in this order. Only a wrapped one has kWrappedHeader after them, so the headers of the original
// record cannot be mistaken for them. kDeadLetterTopicHeader precedes them, so older versions can decode the letter.
constexpr std::array<std::string_view, 6> kLetterHeaders = {"flotilla-queue",  kSourceTopicHeader,  "flotilla-partition",
                                                            "flotilla-offset", "flotilla-attempts", "flotilla-error"};
constexpr int kLetterHeaderCount = static_cast<int>(kLetterHeaders.size());
constexpr std::string_view kWrappedHeader = "flotilla-wrapped";
constexpr std::string_view kWrappedCodec = "zstd";
// A wrapped letter repeats a key up to this size, for those who browse the topic.
constexpr size_t kWrappedKeyBytesMax = 1024;
// The second level is slow. It is for a record that its producer compressed better than the first level does.
constexpr std::array kWrapLevels = {3, 12};
constexpr int kWrapWindowLog = 25;
static_assert(size_t{1} << kWrapWindowLog == partition::limits::kRecordBytesMax);
static_assert(limits::kErrorBytesMax + kWrappedKeyBytesMax + 3 * limits::kTopicTextBytesMax + 512 < kDeadLetterOverheadBytes);

void AddLetterHeader(std::string_view name, std::string_view value, v1::Record* record) {
  v1::Header& header = *record->add_headers();
  header.set_key(std::string(name));
  header.set_value(std::string(value));
}

void AddLetterHeaders(const DeadLetter& letter, std::string_view error, v1::Record* record) {
  const std::array<std::string, kLetterHeaders.size()> values = {letter.queue,
                                                                 letter.topic,
                                                                 std::to_string(letter.partition),
                                                                 std::to_string(letter.offset.value()),
                                                                 std::to_string(letter.attempts),
                                                                 std::string(error)};
  AddLetterHeader(kDeadLetterTopicHeader, letter.dead_letter_topic, record);
  for (size_t i = 0; i < values.size(); ++i) AddLetterHeader(kLetterHeaders.at(i), values.at(i), record);
}

// Nothing: the letter would exceed the limits.
std::optional<v1::Record> PlainLetter(const DeadLetter& letter, std::string_view error, size_t bytes_max) {
  v1::Record plain = letter.record;
  AddLetterHeaders(letter, error, &plain);
  if (static_cast<size_t>(plain.headers_size()) > partition::limits::kRecordHeadersMax || plain.ByteSizeLong() > bytes_max)
    return std::nullopt;
  return plain;
}

// Anyone who may write to the topic can forge a letter, and millions of empty headers would take a gigabyte to parse.
bool HasFewFields(std::string_view record) {
  google::protobuf::io::CodedInputStream in(reinterpret_cast<const uint8_t*>(record.data()), static_cast<int>(record.size()));
  for (uint32_t fields = 0; fields < 2 * partition::limits::kRecordHeadersMax; ++fields) {
    const uint32_t tag = in.ReadTag();
    if (tag == 0) return true;
    if (!google::protobuf::internal::WireFormatLite::SkipField(&in, tag)) return false;
  }
  return false;
}

std::optional<v1::Record> DecompressRecord(std::string_view frame) {
  const std::optional<uint64_t> size = compression::ZstdContentSize(frame);
  if (!size || *size > partition::limits::kRecordBytesMax) return std::nullopt;
  std::string serialized(*size, '\0');
  if (!compression::DecompressZstd(frame, serialized.data(), serialized.size()).ok()) return std::nullopt;
  v1::Record record;
  if (!HasFewFields(serialized) || !record.ParseFromString(serialized)) return std::nullopt;
  return record;
}

// Without `details` the letter is as small as it can be: it has no key, no timestamp and an empty error.
v1::Record WrappedLetter(const DeadLetter& letter, const std::string& frame, bool details) {
  v1::Record wrapped;
  if (details && letter.record.has_key() && letter.record.key().size() <= kWrappedKeyBytesMax) wrapped.set_key(letter.record.key());
  if (details && letter.record.has_timestamp_ms()) wrapped.set_timestamp_ms(letter.record.timestamp_ms());
  wrapped.set_value(frame);
  AddLetterHeaders(letter, details ? std::string_view(letter.error) : std::string_view(), &wrapped);
  AddLetterHeader(kWrappedHeader, kWrappedCodec, &wrapped);
  return wrapped;
}

template <typename Number>
bool ParseHeaderNumber(std::string_view text, Number* number) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), *number);
  return error == std::errc() && end == text.data() + text.size();
}

}  // namespace

Result<v1::Record> EncodeDeadLetter(const DeadLetter& letter, size_t bytes_max) {
  if (std::optional<v1::Record> plain = PlainLetter(letter, letter.error, bytes_max)) return *std::move(plain);
  const std::string serialized = letter.record.SerializeAsString();
  std::optional<std::string> frame;
  for (const int level : kWrapLevels) {
    frame = compression::CompressZstdInWindow(serialized, level, kWrapWindowLog, level == kWrapLevels.back());
    if (!frame) return Status(Reason::kOverloaded, "there is not enough memory to compress a dead letter");
    if (v1::Record wrapped = WrappedLetter(letter, *frame, true); wrapped.ByteSizeLong() <= bytes_max) return wrapped;
  }
  // A record that does not compress grows in its frame.
  if (std::optional<v1::Record> plain = PlainLetter(letter, {}, bytes_max)) return *std::move(plain);
  v1::Record smallest = WrappedLetter(letter, frame.value_or(""), false);
  const size_t bytes = smallest.ByteSizeLong();
  if (bytes <= bytes_max) return smallest;
  return Refuse(Refusal::kRecordTooLarge,
                "a dead letter takes " + std::to_string(bytes) + " bytes compressed, and the limit is " + std::to_string(bytes_max))
      .With("value", bytes)
      .With("limit", bytes_max);
}

std::optional<DeadLetter> DecodeDeadLetter(std::string_view serialized) {
  v1::Record record;
  if (!record.ParseFromArray(serialized.data(), static_cast<int>(serialized.size())) || record.headers().empty()) return std::nullopt;
  const v1::Header& last = *record.headers().rbegin();
  const bool wrapped = last.key() == kWrappedHeader;
  if (wrapped && last.value() != kWrappedCodec) return std::nullopt;
  const int first = record.headers_size() - kLetterHeaderCount - (wrapped ? 1 : 0);
  if (first < 0) return std::nullopt;
  for (int i = 0; i < kLetterHeaderCount; ++i) {
    if (record.headers(first + i).key() != kLetterHeaders.at(static_cast<size_t>(i))) return std::nullopt;
  }

  const auto value = [&record, first](int index) -> const std::string& { return record.headers(first + index).value(); };
  DeadLetter letter;
  letter.queue = value(0);
  letter.topic = value(1);
  letter.error = value(5);
  uint64_t offset = 0;
  if (!ParseHeaderNumber(value(2), &letter.partition) || !ParseHeaderNumber(value(3), &offset) ||
      !ParseHeaderNumber(value(4), &letter.attempts)) {
    return std::nullopt;
  }
  letter.offset = Offset{offset};
  const int names_topic = first > 0 && record.headers(first - 1).key() == kDeadLetterTopicHeader ? 1 : 0;
  if (names_topic != 0) letter.dead_letter_topic = value(-1);
  if (wrapped) {
    std::optional<v1::Record> original = DecompressRecord(record.value());
    if (!original) return std::nullopt;
    letter.record = *std::move(original);
  } else {
    record.mutable_headers()->DeleteSubrange(first - names_topic, kLetterHeaderCount + names_topic);
    letter.record = std::move(record);
  }
  return letter;
}

}  // namespace flotilla::queues
