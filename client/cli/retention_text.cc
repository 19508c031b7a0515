#include "client/cli/retention_text.h"

#include <algorithm>
#include <array>
#include <optional>

#include "client/text/text.h"
#include "storage/base/text.h"

namespace flotilla::cli {
namespace {

constexpr std::array<std::string_view, 7> kUnlimitedWords = {"forever", "none", "never", "off", "unlimited", "infinite", "-1"};

bool IsUnlimited(std::string_view text) { return std::find(kUnlimitedWords.begin(), kUnlimitedWords.end(), text) != kUnlimitedWords.end(); }

std::optional<int64_t> ParseMillisWithWeeks(std::string_view text) {
  const bool weeks = text.ends_with('w');
  const auto duration = ParseDuration(weeks ? std::string(text.substr(0, text.size() - 1)) + "d" : std::string(text));
  if (!duration) return std::nullopt;
  return std::chrono::round<std::chrono::milliseconds>(*duration).count() * (weeks ? 7 : 1);
}

// A unit is required: a bare number could mean days, seconds or milliseconds, and deleted records cannot be restored.
std::optional<int64_t> MillisOfDuration(std::string_view text) { return IsBareNumber(text) ? std::nullopt : ParseMillisWithWeeks(text); }

std::optional<std::string> RetentionMillis(std::string_view text) {
  if (IsUnlimited(text)) return "-1";
  const auto millis = MillisOfDuration(text);
  return millis && *millis > 0 ? std::optional(std::to_string(*millis)) : std::nullopt;
}

std::optional<std::string> RetentionBytes(std::string_view text) {
  if (IsUnlimited(text)) return "-1";
  const auto bytes = ParseBytes(text);
  return bytes && *bytes > 0 ? std::optional(std::to_string(*bytes)) : std::nullopt;
}

client::Error RetentionUsageError(std::string message) {
  return client::Error(client::ErrorCode::kInvalidArgument, "USAGE", client::Retry::kNever, std::move(message));
}

bool IsTime(std::string_view setting) { return setting.ends_with("retention_ms") || setting == "delete_grace_ms"; }
bool IsSize(std::string_view setting) { return setting.ends_with("retention_bytes"); }

}  // namespace

void AddRetentionOptions(Command command, RetentionOptions* options) {
  command.AddOption("--retention", options->time, "Delete records older than this: 7d, 12h, forever; default: inherited or unchanged")
      .ValueName("TIME");
  command
      .AddOption("--retention-bytes", options->bytes,
                 "Delete the oldest records while a partition is larger than this: 10GiB, none; default: inherited or unchanged")
      .ValueName("SIZE");
}

client::Error PutRetention(const RetentionOptions& options, std::string_view prefix, std::vector<std::string>* settings) {
  if (!options.time.empty()) {
    const auto millis = RetentionMillis(options.time);
    if (!millis)
      return RetentionUsageError("--retention '" + options.time + "' is not a duration; write it with its unit: 7d, 12h, 30m; or forever");
    settings->push_back(std::string(prefix) + "retention_ms=" + *millis);
  }
  if (!options.bytes.empty()) {
    const auto bytes = RetentionBytes(options.bytes);
    if (!bytes) return RetentionUsageError("--retention-bytes '" + options.bytes + "' is not a size; write 10GiB, 500MiB; or none");
    settings->push_back(std::string(prefix) + "retention_bytes=" + *bytes);
  }
  return {};
}

std::string PlainValue(std::string_view setting, const std::string& text) {
  if (const std::optional<int64_t> whole = ParseWholeNumber(text)) return std::to_string(*whole);
  if (IsUnlimited(text)) return IsTime(setting) || IsSize(setting) ? "-1" : text;
  std::optional<int64_t> number;
  if (setting.ends_with("_ms") || setting.ends_with("_ms_min") || setting.ends_with("_ms_max")) number = MillisOfDuration(text);
  if (setting.ends_with("_bytes") || setting.ends_with("_bytes_max")) number = ParseBytes(text);
  return number && *number >= 0 ? std::to_string(*number) : text;
}

std::string ReadableValue(std::string_view setting, const std::string& value) {
  if (!IsTime(setting) && !IsSize(setting)) return value;
  if (value == "-1") return value + (IsTime(setting) ? " (forever)" : " (no limit)");
  const int64_t number = ParseNumber<int64_t>(value).value_or(0);
  return value + " (" + (IsTime(setting) ? SpanText(number) : ByteText(number)) + ")";
}

}  // namespace flotilla::cli
