#include "client/schemas/json_tree.h"

#include <algorithm>

#include "client/schemas/errors.h"
#include "client/schemas/limits.h"
#include "client/text/json_text.h"
#include "client/text/text.h"

namespace flotilla::schemas {
namespace {

client::Error CheckJsonSyntax(std::string_view text) {
  if (!IsUtf8(text)) return kBadRequest("the JSON is not UTF-8");
  const std::optional<cli::JsonError> error = cli::FindJsonError(text);
  if (!error) return {};
  if (error->number_too_large) return kBadRequest("a number in the JSON is beyond the range of a double");
  if (error->position == text.size()) return kBadRequest(text.empty() ? "the JSON is empty" : "the JSON ends too early");
  const auto line = std::ranges::count(text.substr(0, error->position), '\n') + 1;
  return kBadRequest("invalid JSON " + (line > 1 ? "in line " + std::to_string(line) + " " : "") + "at " +
                     Quoted(text.substr(error->position)));
}

}  // namespace

const Json kNullJson;

client::Error AppendCompactJson(std::string_view text, std::string& out) {
  if (client::Error error = CheckJsonSyntax(text); !error.ok()) return error;
  size_t depth = 0;
  size_t copied = 0;
  for (size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (c == '"') {
      for (++i; text[i] != '"'; ++i) i += text[i] == '\\' ? 1 : 0;
    } else if (c == '{' || c == '[') {
      if (++depth > kJsonDepthMax) return kBadRequest("the JSON has more than " + std::to_string(kJsonDepthMax) + " levels of nesting");
    } else if (c == '}' || c == ']') {
      --depth;
    } else if (c <= ' ') {
      out.append(text, copied, i - copied);
      copied = i + 1;
    }
  }
  out.append(text, copied);
  return {};
}

client::Result<Json> ParseJson(std::string_view text) {
  if (text.size() > kJsonTreeBytesMax) return kBadRequest("the JSON is larger than " + cli::ByteText(kJsonTreeBytesMax));
  std::string compact;
  if (client::Error error = AppendCompactJson(text, compact); !error.ok()) return error;
  Json json = Json::parse(compact, nullptr, /*allow_exceptions=*/false);
  if (json.is_discarded()) return kBadRequest("invalid JSON");
  return json;
}

std::string JsonText(const Json& json) { return json.dump(-1, ' ', false, Json::error_handler_t::replace); }

const Json& MemberOf(const Json& object, std::string_view name) {
  const auto found = object.find(name);
  return found == object.end() ? kNullJson : *found;
}

std::string_view TextOf(const Json& json) { return json.is_string() ? json.get_ref<const std::string&>() : std::string_view(); }

std::string_view TextOf(const Json& object, std::string_view name) { return TextOf(MemberOf(object, name)); }

std::optional<int64_t> IntegerOf(const Json& object, std::string_view name) {
  const Json& member = MemberOf(object, name);
  const bool fits = member.is_number_unsigned() ? member.get<uint64_t>() <= INT64_MAX : member.is_number_integer();
  return fits ? std::optional(member.get<int64_t>()) : std::nullopt;
}

const Json::array_t& ArrayOf(const Json& object, std::string_view name) {
  static const Json::array_t kNone;
  const Json& member = MemberOf(object, name);
  return member.is_array() ? member.get_ref<const Json::array_t&>() : kNone;
}

const Json::object_t& ObjectOf(const Json& object, std::string_view name) {
  static const Json::object_t kNone;
  const Json& member = MemberOf(object, name);
  return member.is_object() ? member.get_ref<const Json::object_t&>() : kNone;
}

}  // namespace flotilla::schemas
