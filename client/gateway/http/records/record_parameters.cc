#include "client/gateway/http/records/record_parameters.h"

#include <algorithm>
#include <set>

#include "client/gateway/http/errors.h"
#include "client/gateway/http/records/record_limits.h"
#include "client/text/text.h"
#include "storage/base/text.h"

namespace flotilla::gateway::web {

std::optional<int64_t> ParseDecimal(std::string_view text, int64_t max) {
  const std::optional<int64_t> number = ParseNumber<int64_t>(text);
  return text.starts_with('-') || number > max ? std::nullopt : number;
}

std::vector<std::string_view> SplitAtCommas(std::string_view text) {
  std::vector<std::string_view> items;
  for (size_t comma = text.find(','); comma != std::string_view::npos; comma = text.find(',')) {
    items.push_back(text.substr(0, comma));
    text.remove_prefix(comma + 1);
  }
  items.push_back(text);
  return items;
}

Parameters::Parameters(const Target& target, std::initializer_list<std::string_view> known) : fields_(target.parameters) {
  std::set<std::string_view> seen;
  for (const Field& field : fields_) {
    if (std::find(known.begin(), known.end(), field.name) == known.end()) {
      Fail("unknown parameter '" + cli::Excerpt(field.name) + "'; this request takes " +
           (std::empty(known) ? "none" : cli::JoinText(known, ", ")));
    } else if (!seen.insert(field.name).second && field.name != "header" && field.name != "where") {
      Fail("the parameter " + field.name + " is given twice");
    }
    if (!error_.ok()) return;
  }
}

std::optional<int64_t> Parameters::Number(std::string_view name, int64_t min, int64_t max) {
  const std::optional<std::string_view> text = Text(name);
  if (!text) return std::nullopt;
  const std::optional<int64_t> number = ParseDecimal(*text, max);
  if (number && *number >= min) return number;
  Fail(std::string(name) + " is '" + cli::Excerpt(*text) + "'; use a whole number from " + std::to_string(min) + " to " +
       std::to_string(max));
  return std::nullopt;
}

std::optional<int64_t> Parameters::Time(std::string_view name, int64_t now_ms) {
  const std::optional<std::string_view> text = Text(name);
  if (!text) return std::nullopt;
  // To Kafka's tools, -10 means the last ten records, and -1 the latest offset or no timestamp.
  if (text->starts_with('-') && ParseDecimal(text->substr(1), INT64_MAX)) {
    Fail(std::string(name) + " is '" + cli::Excerpt(*text) + "'; a relative time needs a unit, as in -10m" +
         (name == "from" ? "; for the last records, use order=newest with limit" : ""));
    return std::nullopt;
  }
  const std::optional<int64_t> time = cli::ParseTime(*text, now_ms);
  if (time) return time;
  const bool has_space = text->contains(' ');
  Fail(std::string(name) + ": " + cli::WrongTime(cli::Excerpt(*text)) + (has_space ? "; in a URL, write + as %2B" : ""));
  return std::nullopt;
}

std::string_view Parameters::Choice(std::string_view name, std::initializer_list<std::string_view> choices) {
  const std::string_view text = Text(name).value_or(*choices.begin());
  if (std::find(choices.begin(), choices.end(), text) != choices.end()) return text;
  Fail(std::string(name) + " is '" + cli::Excerpt(text) + "'; use " + cli::JoinText(choices, " or "));
  return *choices.begin();
}

std::optional<int32_t> Parameters::Partition() {
  const std::optional<int64_t> number = Number("partition", 0, INT32_MAX);
  if (!number) return std::nullopt;
  return static_cast<int32_t>(*number);
}

size_t Parameters::TruncateBytes() {
  const std::optional<int64_t> bytes = Number("truncate", kTruncateBytesMin, INT32_MAX);
  return bytes ? static_cast<size_t>(*bytes) : SIZE_MAX;
}

void Parameters::Fail(std::string message) {
  if (error_.ok()) error_ = BadRequest(std::move(message));
}

}  // namespace flotilla::gateway::web
