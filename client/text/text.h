// Bytes and numbers as people and JSON want them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "storage/base/base64.h"
#include "storage/base/clock.h"
#include "storage/base/utf8.h"

namespace flotilla::cli {

// The error message for text that is not UTF-8. Empty: it is.
std::string WrongUtf8(const std::string& text);

// "1.5 MiB" without the space: "1.5MiB".
std::string ByteText(int64_t bytes);
// "1 job", "2 jobs".
std::string CountText(int64_t count, std::string_view noun);
// "2026-11-23T04:25:00.123Z".
std::string TimeText(int64_t unix_ms);
// How long, in two units at most: "3m20s", "2h05m", "450ms".
std::string SpanText(int64_t ms);
// "10s", "500ms", "2m", "1h", as in a configuration file. It may also have a fraction, and a bare number is seconds.
std::optional<Duration> ParseDuration(std::string_view text);
// "64KiB", "1.5MiB", "4096". Absent for a fraction without a unit.
std::optional<int64_t> ParseBytes(std::string_view text);
// A decimal whole number from 0: "010" is ten, and "6.048e+08" is 604800000. Absent for "1.5", and for "1.000", which may mean a thousand.
std::optional<int64_t> ParseWholeNumber(std::string_view text);
// Whether the text is a number, whole or not, without a unit.
bool IsBareNumber(std::string_view text);
// Milliseconds since 1970 UTC from such a number, from "2026-11-23T04:25:00Z", "2026-11-23 04:25+01:00" or "2026-11-23", or from
// "-10m" for so long ago. Absent also for days that no month has, and for numbers that count something else.
std::optional<int64_t> ParseTime(std::string_view text, int64_t now_ms);
// Whether the text is a date or time without a time zone, which ParseTime reads as UTC.
bool LacksTimeZone(std::string_view text);
// Why ParseTime refused it, and what to write: "'2026-11-31' is no day of the calendar; use ...".
std::string WrongTime(std::string_view text);
// The beginning of a line that is shown in a message: what no terminal should get is written as \xHH.
std::string Excerpt(std::string_view line, size_t bytes_max = 80);
// \n, \t, \r, \0, \\ and \xHH become what they mean.
std::string Unescape(std::string_view text);

// Nothing: a malformed escape. `plus` is what "+" stands for.
std::optional<std::string> PercentDecoded(std::string_view text, char plus = '+');

// For ASCII letters only.
std::string LowerCase(std::string text);
std::string TrimSpace(std::string_view text);

template <typename Texts>
std::string JoinText(const Texts& texts, std::string_view separator = ",") {
  std::string joined;
  std::string_view before;
  for (const auto& text : texts) {
    joined.append(before).append(text);
    before = separator;
  }
  return joined;
}

}  // namespace flotilla::cli
