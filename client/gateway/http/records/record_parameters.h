// Reads the query parameters of a route, and remembers the first mistake. Pure.
//
//   Parameters parameters(target, {"limit", "raw"});
//   const int64_t limit = parameters.Number("limit", 1, 100).value_or(10);
//   if (!parameters.error().ok()) return parameters.error();
#pragma once

#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "client/gateway/http/message.h"

namespace flotilla::gateway::web {

// Digits only, from 0 to `max`.
std::optional<int64_t> ParseDecimal(std::string_view text, int64_t max);
// At least one item, which may be empty.
std::vector<std::string_view> SplitAtCommas(std::string_view text);

class Parameters {
 public:
  // A parameter that is not `known` is a mistake, and so is a repeated one, except "header" and "where". `target` outlives the object.
  Parameters(const Target& target, std::initializer_list<std::string_view> known);

  // Each returns nothing, or the default, if the parameter is absent or invalid.
  std::optional<std::string_view> Text(std::string_view name) const { return FindField(fields_, name); }
  std::optional<int64_t> Number(std::string_view name, int64_t min, int64_t max);
  // Milliseconds since 1970, from the forms that the CLI accepts.
  std::optional<int64_t> Time(std::string_view name, int64_t now_ms);
  // The first choice is the default.
  std::string_view Choice(std::string_view name, std::initializer_list<std::string_view> choices);
  bool Flag(std::string_view name) { return Choice(name, {"false", "true"}) == "true"; }
  std::optional<int32_t> Partition();
  // SIZE_MAX without `truncate`.
  size_t TruncateBytes();

  void Fail(std::string message);
  const client::Error& error() const { return error_; }

 private:
  const std::vector<Field>& fields_;
  client::Error error_;
};

}  // namespace flotilla::gateway::web
