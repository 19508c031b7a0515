// JSON from strangers as a tree. The accessors work on any value, and treat a member of another type as absent. Pure.
#pragma once

#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>

#include "client/cpp/error.h"

namespace flotilla::schemas {

// Not ordered_json, whose lookups take linear time.
using Json = nlohmann::json;
extern const Json kNullJson;

// Appends valid JSON without its whitespace. INVALID_ARGUMENT says where it is not valid, or that it is nested too deeply.
client::Error AppendCompactJson(std::string_view text, std::string& out);
// With the same checks.
client::Result<Json> ParseJson(std::string_view text);
// On one line, with sorted names.
std::string JsonText(const Json& json);

// kNullJson if it is absent.
const Json& MemberOf(const Json& object, std::string_view name);
std::string_view TextOf(const Json& json);
std::string_view TextOf(const Json& object, std::string_view name);
std::optional<int64_t> IntegerOf(const Json& object, std::string_view name);
const Json::array_t& ArrayOf(const Json& object, std::string_view name);
const Json::object_t& ObjectOf(const Json& object, std::string_view name);

}  // namespace flotilla::schemas
