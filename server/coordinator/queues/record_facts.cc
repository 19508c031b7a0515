#include "server/coordinator/queues/record_facts.h"

#include <absl/time/time.h>

#include <algorithm>
#include <charconv>

#include "server/errors/refusal.h"

namespace flotilla::queues {
namespace {

constexpr std::string_view kNotBeforeHeader = "flotilla-not-before";
// As seconds these are the years 2001 to 5138. As milliseconds they end in 1973, so the job would run at once.
constexpr int64_t kLikeSecondsMin = 1'000'000'000;
constexpr int64_t kLikeSecondsEnd = 100'000'000'000;
// As milliseconds this is the year 5138, and as microseconds 1973.
constexpr int64_t kLikeMicrosecondsMin = 1000 * kLikeSecondsEnd;
constexpr size_t kDateBytes = std::string_view("2026-01-31").size();
constexpr size_t kTimeTextBytesMax = 64;

Status BadNotBefore(std::string_view value, std::string_view advice) {
  return Status(Reason::kInvalidArgument, std::string(kNotBeforeHeader) + " is " + Quoted(value) + "; " + std::string(advice));
}

std::string_view WithoutSpaces(std::string_view text) {
  constexpr std::string_view kSpaces = " \t\r\n";
  text.remove_prefix(std::min(text.find_first_not_of(kSpaces), text.size()));
  return text.substr(0, text.find_last_not_of(kSpaces) + 1);
}

std::optional<int64_t> ParseRfc3339(std::string_view text) {
  if (text.size() <= kDateBytes || text.size() > kTimeTextBytesMax || text[4] != '-') return std::nullopt;
  std::string normal(text);
  if (normal[kDateBytes] == ' ') normal[kDateBytes] = 'T';
  absl::Time time;
  if (!absl::ParseTime(absl::RFC3339_full, normal, &time, nullptr)) return std::nullopt;
  return absl::ToInt64Milliseconds(absl::Ceil(time - absl::UnixEpoch(), absl::Milliseconds(1)));
}

}  // namespace

// 64-bit FNV-1a of the topic, a slash, and the key.
uint64_t KeyHash(std::string_view topic, std::string_view key) {
  uint64_t hash = 0xcbf29ce484222325;
  for (const std::string_view part : {topic, std::string_view("/"), key}) {
    for (const char byte : part) hash = (hash ^ static_cast<uint8_t>(byte)) * 0x100000001b3;
  }
  return std::max<uint64_t>(hash, 1);
}

bool IsNotBeforeHeader(std::string_view name) {
  const auto lower = [](char letter) { return letter >= 'A' && letter <= 'Z' ? static_cast<char>(letter - 'A' + 'a') : letter; };
  return std::ranges::equal(name, kNotBeforeHeader, {}, lower);
}

Result<int64_t> ParseNotBefore(std::string_view value) {
  const std::string_view text = WithoutSpaces(value);
  int64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error == std::errc() && end == text.data() + text.size() && number >= 0) {
    if (number >= kLikeSecondsMin && number < kLikeSecondsEnd) return BadNotBefore(value, "that looks like seconds, use milliseconds");
    if (number >= kLikeMicrosecondsMin) return BadNotBefore(value, "that looks like microseconds or nanoseconds, use milliseconds");
    return number;
  }
  if (const std::optional<int64_t> time = ParseRfc3339(text)) return std::max<int64_t>(*time, 0);
  return BadNotBefore(value, "use milliseconds since 1970 as text, or RFC 3339 with a time zone, such as 2030-01-31T08:00:00Z");
}

}  // namespace flotilla::queues
