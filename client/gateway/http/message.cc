#include "client/gateway/http/message.h"

#include <algorithm>
#include <utility>

#include "client/gateway/http/errors.h"
#include "client/text/json_text.h"
#include "client/text/text.h"
#include "storage/base/text.h"
#include "storage/base/utf8.h"

namespace flotilla::gateway::web {
namespace {

// No text has no parts.
std::vector<std::string_view> SplitAt(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  for (size_t start = 0; !text.empty() && start <= text.size();) {
    const size_t end = std::min(text.find(separator, start), text.size());
    parts.push_back(text.substr(start, end - start));
    start = end + 1;
  }
  return parts;
}

client::Error MalformedEscape(std::string_view text) {
  return BadRequest("the URL has a malformed escape in " + cli::Excerpt(text) + "; write a percent sign as %25");
}

}  // namespace

std::optional<std::string_view> FindField(const std::vector<Field>& fields, std::string_view name) {
  for (const Field& field : fields) {
    if (field.name == name) return field.value;
  }
  return std::nullopt;
}

client::Result<Target> ParseTarget(std::string_view target) {
  if (!target.starts_with('/')) return BadRequest("the request target must begin with a slash: " + cli::Excerpt(target));
  const size_t question = std::min(target.find('?'), target.size());
  std::string_view path = target.substr(0, question);
  while (path.starts_with('/')) path.remove_prefix(1);

  Target parsed;
  for (const std::string_view part : SplitAt(path, '/')) {
    std::optional<std::string> segment = cli::PercentDecoded(part, '+');
    if (!segment) return MalformedEscape(part);
    parsed.segments.push_back(*std::move(segment));
  }
  for (const std::string_view part : SplitAt(target.substr(std::min(question + 1, target.size())), '&')) {
    if (part.empty()) continue;
    const size_t equals = std::min(part.find('='), part.size());
    std::optional<std::string> name = cli::PercentDecoded(part.substr(0, equals), ' ');
    std::optional<std::string> value = cli::PercentDecoded(part.substr(std::min(equals + 1, part.size())), ' ');
    if (!name || !value) return MalformedEscape(part);
    parsed.parameters.push_back({.name = *std::move(name), .value = *std::move(value)});
  }
  return parsed;
}

std::string PercentEncode(std::string_view bytes) { return PercentEncoded(bytes); }

std::string MediaTypeOf(const Request& request) {
  const std::string_view value = FindField(request.headers, "content-type").value_or("");
  return cli::LowerCase(cli::TrimSpace(value.substr(0, value.find(';'))));
}

std::string JsonString(std::string_view text) {
  const bool utf8 = IsUtf8(text);
  std::string repaired;
  for (const char c : utf8 ? "" : text) repaired += (c & 0x80) != 0 ? "\uFFFD" : std::string(1, c);
  std::string json;
  cli::AppendJsonString(utf8 ? text : repaired, json);
  return cli::EscapeLineSeparators(std::move(json));
}

}  // namespace flotilla::gateway::web
