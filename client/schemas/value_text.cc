#include "client/schemas/value_text.h"

#include <google/protobuf/util/time_util.h>

#include <algorithm>
#include <ranges>

namespace flotilla::schemas {
namespace {

constexpr uint64_t kSixteenDigits = 10'000'000'000'000'000;
constexpr char kDigits[] = "0123456789";
constexpr size_t kYearDigits = 4;
constexpr size_t kNanosDigits = 9;

}  // namespace

std::optional<std::string> ScaledDigits(std::string_view number, int scale) {
  const std::string sign = number.starts_with('-') ? "-" : "";
  number.remove_prefix(sign.size());
  const size_t e = std::min(number.find_first_of("eE"), number.size());
  const std::optional<int16_t> exponent =
      e == number.size() ? 0 : ParseNumber<int16_t>(number.substr(e + (number.substr(e + 1).starts_with('+') ? 2 : 1)));
  const size_t point = std::min(number.find('.'), e);
  const std::string_view fraction = point == e ? "" : number.substr(point + 1, e - point - 1);
  std::string digits = std::string(number.substr(0, point)).append(fraction);
  if (point == 0 || !exponent || digits.find_first_not_of(kDigits) != std::string::npos) return std::nullopt;
  digits.erase(0, digits.find_first_not_of('0'));
  if (digits.empty()) return "0";
  const int64_t size = std::ssize(digits) + *exponent + scale - std::ssize(fraction);
  if (size < 1 || size > kDecimalDigitsMax || digits.find_first_not_of('0', static_cast<size_t>(size)) != std::string::npos)
    return std::nullopt;
  digits.resize(static_cast<size_t>(size), '0');
  return sign + digits;
}

void Negate(std::string& bytes) {
  bool carry = true;
  for (char& byte : std::views::reverse(bytes)) {
    byte = static_cast<char>(~byte + (carry ? 1 : 0));
    carry = carry && byte == 0;
  }
}

std::optional<std::string> DecimalText(std::string bytes, int64_t scale) {
  if (scale < -kDecimalDigitsMax || scale > kDecimalDigitsMax || std::ssize(bytes) > kDecimalDigitsMax) return std::nullopt;
  const auto point = static_cast<size_t>(std::max<int64_t>(scale, 0));
  const bool negative = IsNegative(bytes);
  if (negative) Negate(bytes);
  std::string text(static_cast<size_t>(std::max<int64_t>(-scale, 0)), '0');  // backwards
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
  text.resize(std::max(text.size(), point + 1), '0');
  if (point > 0) text.insert(point, ".");
  if (negative) text += '-';
  std::ranges::reverse(text);
  return text;
}

// libprotobuf would take "31-01-26" for the year 31, and drop the digits after the nanoseconds.
std::optional<Instant> ParseInstant(const std::string& text) {
  const size_t fraction = std::min(text.find('.'), text.size()) + 1;
  const bool is_too_fine = text.find_first_not_of('0', fraction + kNanosDigits) < text.find_first_not_of(kDigits, fraction);
  google::protobuf::Timestamp time;
  if (text.find_first_not_of(kDigits) != kYearDigits || is_too_fine || text.contains('\0') ||
      !google::protobuf::util::TimeUtil::FromString(text, &time)) {
    return std::nullopt;
  }
  return Instant{.seconds = time.seconds(), .nanos = time.nanos()};
}

}  // namespace flotilla::schemas
