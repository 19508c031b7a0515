#include "client/text/text.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>
#include <cmath>
#include <cstdio>
#include <ctime>

#include "deploy/service/values.h"
#include "storage/base/text.h"

namespace flotilla::cli {
namespace {

// The number at the beginning, and the unit behind it.
struct Measure {
  double number = 0;
  std::string_view unit;
};
std::optional<Measure> ParseMeasure(std::string_view text) {
  Measure measure;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), measure.number);
  if (error != std::errc() || !std::isfinite(measure.number) || measure.number < 0) return std::nullopt;
  measure.unit = text.substr(static_cast<size_t>(end - text.data()));
  return measure;
}

// As milliseconds. Numbers before are not believed: people mean seconds, or a day. 0 is the beginning.
constexpr int64_t kMillisMin = 100'000'000'000;      // March 1973
constexpr int64_t kMillisMax = 253'402'300'799'999;  // the end of the year 9999

// Takes what it is asked for off the front of a text.
class Scanner {
 public:
  explicit Scanner(std::string_view text) : rest_(text) {}

  bool Number(size_t digits_min, size_t digits_max, int* number) {
    size_t digits = 0;
    for (*number = 0; digits < std::min(digits_max, rest_.size()) && rest_[digits] >= '0' && rest_[digits] <= '9'; ++digits) {
      *number = *number * 10 + (rest_[digits] - '0');
    }
    rest_.remove_prefix(digits);
    return digits >= digits_min;
  }
  bool Any(std::string_view characters) {
    if (rest_.empty() || characters.find(rest_.front()) == std::string_view::npos) return false;
    rest_.remove_prefix(1);
    return true;
  }
  // Digits behind the point, as thousandths.
  int Thousandths() {
    int number = 0;
    for (int unit = 100; !rest_.empty() && rest_.front() >= '0' && rest_.front() <= '9'; unit /= 10) {
      number += unit * (rest_.front() - '0');
      rest_.remove_prefix(1);
    }
    return number;
  }
  bool AtEnd() const { return rest_.empty(); }

 private:
  std::string_view rest_;
};

struct CalendarTime {
  std::tm parts{};
  int millis = 0;
  std::optional<int> zone_minutes;  // east of UTC
};

// By its form alone: the day may not exist.
std::optional<CalendarTime> ParseCalendar(std::string_view text) {
  Scanner scanner(text);
  CalendarTime time;
  std::tm& parts = time.parts;
  const bool is_date = scanner.Number(4, 4, &parts.tm_year) && scanner.Any("-") && scanner.Number(1, 2, &parts.tm_mon) &&
                       scanner.Any("-") && scanner.Number(1, 2, &parts.tm_mday);
  if (!is_date) return std::nullopt;
  parts.tm_year -= 1900;
  parts.tm_mon -= 1;
  if (scanner.AtEnd()) return time;
  const bool is_time =
      scanner.Any("Tt ") && scanner.Number(1, 2, &parts.tm_hour) && scanner.Any(":") && scanner.Number(2, 2, &parts.tm_min);
  if (!is_time) return std::nullopt;
  if (scanner.Any(":") && !scanner.Number(2, 2, &parts.tm_sec)) return std::nullopt;
  if (scanner.Any(".,")) time.millis = scanner.Thousandths();
  scanner.Any(" ");
  if (scanner.AtEnd()) return time;
  time.zone_minutes = 0;
  if (scanner.Any("Zz")) return scanner.AtEnd() ? std::optional(time) : std::nullopt;
  const bool east = scanner.Any("+");
  int hours = 0;
  int minutes = 0;
  if (!east && !scanner.Any("-")) return std::nullopt;
  if (!scanner.Number(2, 2, &hours)) return std::nullopt;
  scanner.Any(":");
  if (!scanner.AtEnd() && !scanner.Number(2, 2, &minutes)) return std::nullopt;
  if (!scanner.AtEnd() || hours > 14 || minutes > 59) return std::nullopt;
  time.zone_minutes = (east ? 1 : -1) * (hours * 60 + minutes);
  return time;
}

// Absent: there is no such day, or no such time of day.
std::optional<int64_t> MillisOf(const CalendarTime& time) {
  std::tm parts = time.parts;
  const std::time_t seconds = timegm(&parts);  // makes 1 December of 31 November
  const std::tm& given = time.parts;
  const bool exists = parts.tm_year == given.tm_year && parts.tm_mon == given.tm_mon && parts.tm_mday == given.tm_mday &&
                      parts.tm_hour == given.tm_hour && parts.tm_min == given.tm_min && parts.tm_sec == given.tm_sec;
  if (!exists) return std::nullopt;
  return (static_cast<int64_t>(seconds) - int64_t{time.zone_minutes.value_or(0)} * 60) * 1000 + time.millis;
}

}  // namespace

std::string WrongUtf8(const std::string& text) { return IsUtf8(text) ? "" : "'" + Excerpt(text) + "' is not UTF-8"; }

std::string ByteText(int64_t bytes) {
  constexpr std::array<const char*, 6> kUnits = {"B", "KiB", "MiB", "GiB", "TiB", "PiB"};
  auto value = static_cast<double>(bytes);
  size_t unit = 0;
  while (value >= 1024 && unit + 1 < kUnits.size()) value /= 1024, ++unit;
  char text[32];
  std::snprintf(text, sizeof text, unit == 0 ? "%.0f%s" : "%.1f%s", value, kUnits[unit]);
  return text;
}

std::string TimeText(int64_t unix_ms) {
  if (unix_ms == 0 || unix_ms == -1) return "-";
  const int64_t millis = (unix_ms % 1000 + 1000) % 1000;
  const std::time_t seconds = unix_ms / 1000 - (unix_ms % 1000 < 0 ? 1 : 0);
  std::tm parts{};
  gmtime_r(&seconds, &parts);
  char text[64];
  const size_t length = std::strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &parts);
  std::snprintf(text + length, sizeof text - length, ".%03dZ", static_cast<int>(millis));
  return text;
}

std::string SpanText(int64_t ms) {
  if (ms < 1000) return std::to_string(std::max<int64_t>(ms, 0)) + "ms";
  const int64_t seconds = ms / 1000;
  char text[64];
  if (seconds < 60) {
    std::snprintf(text, sizeof text, "%ds", static_cast<int>(seconds));
  } else if (seconds < 3600) {
    std::snprintf(text, sizeof text, "%dm%02ds", static_cast<int>(seconds / 60), static_cast<int>(seconds % 60));
  } else if (seconds < 24 * 3600) {
    std::snprintf(text, sizeof text, "%dh%02dm", static_cast<int>(seconds / 3600), static_cast<int>(seconds / 60 % 60));
  } else {
    std::snprintf(text, sizeof text, "%lldd%02dh", static_cast<long long>(seconds / 86400), static_cast<int>(seconds / 3600 % 24));
  }
  return text;
}

std::optional<Duration> ParseDuration(std::string_view text) {
  const auto measure = ParseMeasure(text);
  if (!measure) return std::nullopt;
  const std::optional<Duration> unit = config::TimeUnitNamed(measure->unit.empty() ? "s" : measure->unit);
  const double nanos = unit ? measure->number * static_cast<double>(unit->count()) : 0;
  constexpr double kCentury = 100 * 365.0 * 86400e9;  // fits into a Duration
  if (!unit || nanos > kCentury) return std::nullopt;
  return Duration(std::llround(nanos));
}

std::optional<int64_t> ParseBytes(std::string_view text) {
  const auto measure = ParseMeasure(text);
  if (!measure) return std::nullopt;
  if (measure->unit.empty() || measure->unit == "B") return ParseWholeNumber(text.substr(0, text.size() - measure->unit.size()));
  double factor = 0;
  if (measure->unit == "KiB" || measure->unit == "K" || measure->unit == "k") factor = 1024;
  else if (measure->unit == "MiB" || measure->unit == "M") factor = 1024.0 * 1024;
  else if (measure->unit == "GiB" || measure->unit == "G") factor = 1024.0 * 1024 * 1024;
  else if (measure->unit == "TiB" || measure->unit == "T") factor = 1024.0 * 1024 * 1024 * 1024;
  else return std::nullopt;
  if (measure->number * factor > 9e18) return std::nullopt;
  return static_cast<int64_t>(measure->number * factor);
}

std::optional<int64_t> ParseWholeNumber(std::string_view text) {
  if (!IsBareNumber(text)) return std::nullopt;
  if (text.find_first_of("eE") == std::string_view::npos) return ParseNumber<int64_t>(text);
  constexpr double kExactMax = 9'007'199'254'740'992.0;  // 2^53
  const double number = ParseMeasure(text).value_or(Measure()).number;
  if (number > kExactMax || number != std::floor(number)) return std::nullopt;
  return static_cast<int64_t>(number);
}

bool IsBareNumber(std::string_view text) {
  const auto measure = ParseMeasure(text);
  return measure && measure->unit.empty();
}

std::optional<int64_t> ParseTime(std::string_view text, int64_t now_ms) {
  if (text.starts_with('-')) {
    if (IsBareNumber(text.substr(1)) && !ParseWholeNumber(text.substr(1))) return std::nullopt;  // 1.5 of what?
    const auto ago = ParseDuration(text.substr(1));
    if (!ago) return std::nullopt;
    return now_ms - std::chrono::duration_cast<std::chrono::milliseconds>(*ago).count();
  }
  if (const auto number = ParseNumber<int64_t>(text)) {
    const bool is_millis = *number == 0 || (*number >= kMillisMin && *number <= kMillisMax);
    return is_millis ? number : std::nullopt;
  }
  const auto time = ParseCalendar(text);
  return time ? MillisOf(*time) : std::nullopt;
}

bool LacksTimeZone(std::string_view text) {
  const auto time = ParseCalendar(text);
  return time && !time->zone_minutes && MillisOf(*time);
}

std::string CountText(int64_t count, std::string_view noun) {
  return std::to_string(count) + " " + std::string(noun) + (count == 1 ? "" : "s");
}

std::string WrongTime(std::string_view text) {
  const std::string what = "'" + std::string(text) + "' ";
  const std::string forms = "use 2026-01-31T12:00:00Z, milliseconds since 1970, or -10m for ten minutes ago";
  if (const auto number = ParseNumber<int64_t>(text); number && *number > 0) {
    const std::string digits(text);
    if (digits.size() == 8) {
      const std::string day = digits.substr(0, 4) + "-" + digits.substr(4, 2) + "-" + digits.substr(6);
      if (const auto time = ParseCalendar(day); time && MillisOf(*time)) return what + "is not a time; did you mean " + day + "?";
    }
    if (*number < kMillisMin && *number * 1000 >= kMillisMin) {
      return what + "would be " + TimeText(*number) + ", because times are milliseconds; did you mean " + digits + "000, which is " +
             TimeText(*number * 1000) + "?";
    }
    return what + "is far from today when it counts milliseconds; " + forms;
  }
  if (const auto time = ParseCalendar(text); time && !MillisOf(*time)) return what + "does not exist in the calendar; " + forms;
  return what + "is not a time; " + forms;
}

std::string Excerpt(std::string_view line, size_t bytes_max) {
  const bool whole = line.size() <= bytes_max;
  if (!whole) {
    line = line.substr(0, bytes_max);
    // Not through the middle of a character.
    for (int back = 0; back < 3 && !IsUtf8(line); ++back) line.remove_suffix(1);
  }
  const bool utf8 = IsUtf8(line);
  std::string text;
  for (const char c : line) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte >= 0x20 && byte != 0x7f && (utf8 || byte < 0x80)) {
      text += c;
    } else {
      char hex[8];
      std::snprintf(hex, sizeof hex, "\\x%02x", byte);
      text += hex;
    }
  }
  return text + (whole ? "" : "...");
}

std::string Unescape(std::string_view text) {
  std::string out;
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '\\' || i + 1 == text.size()) {
      out += text[i];
      continue;
    }
    switch (text[++i]) {
      case 'n': out += '\n'; break;
      case 't': out += '\t'; break;
      case 'r': out += '\r'; break;
      case '0': out += '\0'; break;
      case '\\': out += '\\'; break;
      case 'x': {
        unsigned byte = 0;
        const auto digits = text.substr(i + 1, 2);
        const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), byte, 16);
        if (error != std::errc() || end != digits.data() + 2) {
          out += "\\x";
          break;
        }
        out += static_cast<char>(byte);
        i += 2;
        break;
      }
      default: out += '\\'; out += text[i];
    }
  }
  return out;
}

std::optional<std::string> PercentDecoded(std::string_view text, char plus) {
  std::string decoded;
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '%') {
      decoded += text[i] == '+' ? plus : text[i];
      continue;
    }
    const std::optional<std::string> byte = text.size() - i < 3 ? std::nullopt : FromHex(text.substr(i + 1, 2));
    if (!byte) return std::nullopt;
    decoded += *byte;
    i += 2;
  }
  return decoded;
}

std::string LowerCase(std::string text) {
  for (char& c : text) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  return text;
}

std::string TrimSpace(std::string_view text) {
  constexpr std::string_view kSpace = " \t\n\v\f\r";
  const size_t first = text.find_first_not_of(kSpace);
  return first == std::string_view::npos ? "" : std::string(text.substr(first, text.find_last_not_of(kSpace) - first + 1));
}

}  // namespace flotilla::cli
