#include "client/schemas/avro/logical_text.h"

#include <google/protobuf/util/time_util.h>

#include <algorithm>
#include <ranges>

#include "storage/base/text.h"

namespace flotilla::schemas {
namespace {

using google::protobuf::util::TimeUtil;

constexpr int64_t kSecondsPerDay = 86'400;
constexpr int64_t kNanosPerSecond = 1'000'000'000;
constexpr size_t kDateSize = 10;
constexpr uint64_t kSixteenDigits = 10'000'000'000'000'000;

int64_t UnitsPerSecond(const AvroType& type) { return type.scale == 3 ? 1'000 : type.scale == 6 ? 1'000'000 : kNanosPerSecond; }

// A fixed may be larger than its precision needs.
int BytesMaxOfDecimal(const AvroType& type) { return type.precision / 2 + 32; }

bool IsNegative(std::string_view bytes) { return !bytes.empty() && (bytes.front() & 0x80) != 0; }

// Of a big-endian number in two's complement.
void Negate(std::string& bytes) {
  bool carry = true;
  for (char& byte : std::views::reverse(bytes)) {
    byte = static_cast<char>(~byte + (carry ? 1 : 0));
    carry = carry && byte == 0;
  }
}

std::string DecimalText(std::string bytes, size_t scale) {
  const bool negative = IsNegative(bytes);
  if (negative) Negate(bytes);
  std::string text;  // backwards
  for (size_t first = bytes.find_first_not_of('\0'); first != std::string::npos; first = bytes.find_first_not_of('\0', first)) {
    uint64_t rest = 0;
    for (size_t i = first; i < bytes.size(); ++i) {
      rest = rest << 8U | static_cast<uint8_t>(bytes[i]);
      bytes[i] = static_cast<char>(rest / kSixteenDigits);
      rest %= kSixteenDigits;
    }
    for (int digit = 0; digit < 16; ++digit, rest /= 10) text += static_cast<char>('0' + rest % 10);
  }
  text.erase(text.find_last_not_of('0') + 1);
  text.resize(std::max(text.size(), scale + 1), '0');
  if (scale > 0) text.insert(scale, ".");
  if (negative) text += '-';
  std::ranges::reverse(text);
  return text;
}

std::optional<std::string> ParseDecimalBytes(const AvroType& type, std::string_view text) {
  const bool negative = text.starts_with('-');
  if (negative) text.remove_prefix(1);
  const size_t point = std::min(text.find('.'), text.size());
  std::string fraction(text.substr(std::min(point + 1, text.size())));
  const auto scale = static_cast<size_t>(type.scale);
  if (point == 0 || fraction.find_first_not_of('0', scale) != std::string::npos) return std::nullopt;
  fraction.resize(scale, '0');
  std::string digits = std::string(text.substr(0, point)) + fraction;
  digits.erase(0, digits.find_first_not_of('0'));
  if (digits.find_first_not_of("0123456789") != std::string::npos || std::ssize(digits) > type.precision) return std::nullopt;

  std::string bytes(digits.size() / 2 + 2, '\0');
  for (const char digit : digits) {
    auto carry = static_cast<unsigned>(digit - '0');
    for (char& byte : std::views::reverse(bytes)) {
      carry += static_cast<uint8_t>(byte) * 10U;
      byte = static_cast<char>(carry);
      carry >>= 8U;
    }
  }
  if (negative) Negate(bytes);
  const char sign = bytes.front();
  while (bytes.size() > 1 && bytes.front() == sign && IsNegative(bytes) == IsNegative(bytes.substr(1, 1))) bytes.erase(0, 1);
  if (type.kind != AvroKind::kFixed) return bytes;
  if (bytes.size() > type.fixed_bytes || std::cmp_greater(type.fixed_bytes, BytesMaxOfDecimal(type))) return std::nullopt;
  return std::string(type.fixed_bytes - bytes.size(), sign) + bytes;
}

}  // namespace

std::optional<std::string> AvroTimeText(const AvroType& type, int64_t number) {
  const int64_t units = UnitsPerSecond(type);
  const bool is_date = type.logical == AvroLogical::kDate;
  const int64_t rest = is_date ? 0 : (number % units + units) % units;
  const int64_t seconds = is_date ? number * kSecondsPerDay : number / units - (number < 0 && rest != 0 ? 1 : 0);
  if (seconds < TimeUtil::kTimestampMinSeconds || seconds > TimeUtil::kTimestampMaxSeconds) return std::nullopt;
  if (type.logical == AvroLogical::kTime && (seconds < 0 || seconds >= kSecondsPerDay)) return std::nullopt;
  google::protobuf::Timestamp time;
  time.set_seconds(seconds);
  time.set_nanos(static_cast<int32_t>(rest * (kNanosPerSecond / units)));
  std::string text = TimeUtil::ToString(time);
  if (type.logical != AvroLogical::kTimestamp) text.pop_back();
  if (is_date) text.resize(kDateSize);
  return type.logical == AvroLogical::kTime ? text.substr(kDateSize + 1) : text;
}

std::optional<int64_t> ParseAvroTime(const AvroType& type, std::string_view text) {
  std::string full = (type.logical == AvroLogical::kTime ? "1970-01-01T" : "") + std::string(text);
  if (type.logical == AvroLogical::kDate) full += "T00:00:00";
  if (type.logical != AvroLogical::kTimestamp) full += 'Z';
  google::protobuf::Timestamp time;
  if (full.find('\0') != std::string::npos || !TimeUtil::FromString(full, &time)) return std::nullopt;
  if (type.logical == AvroLogical::kDate) return time.seconds() / kSecondsPerDay;
  const int64_t units = UnitsPerSecond(type);
  const __int128_t number = __int128_t{time.seconds()} * units + time.nanos() / (kNanosPerSecond / units);
  if (time.nanos() % (kNanosPerSecond / units) != 0 || number < INT64_MIN || number > INT64_MAX) return std::nullopt;
  return static_cast<int64_t>(number);
}

std::optional<std::string> AvroBytesText(const AvroType& type, std::string_view bytes) {
  if (type.logical == AvroLogical::kDecimal) {
    if (std::ssize(bytes) > BytesMaxOfDecimal(type)) return std::nullopt;
    return DecimalText(std::string(bytes), static_cast<size_t>(type.scale));
  }
  return UuidText(bytes);
}

std::optional<std::string> ParseAvroBytes(const AvroType& type, std::string_view text) {
  if (type.logical == AvroLogical::kDecimal) return ParseDecimalBytes(type, text);
  std::string digits(text);
  std::erase(digits, '-');
  return FromHex(digits);
}

}  // namespace flotilla::schemas
