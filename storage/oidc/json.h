// An immutable JSON value. It wraps Jansson, because José takes its values.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

struct json_t;

namespace flotilla::oidc {

// Every accessor works on every value, and returns nothing for a value of another type.
class Json {
 public:
  // Absent, unless `text` is one JSON object without duplicate names.
  static Json ParseObject(std::string_view text);
  static Json ObjectOf(const std::map<std::string, std::string>& members);

  // False also for null.
  bool present() const;
  bool is_array() const;
  bool is_object() const;
  Json operator[](std::string_view name) const;
  std::string text() const;
  std::optional<double> number() const;
  // A string, a boolean or an exact integer, as text.
  std::optional<std::string> scalar() const;
  std::vector<Json> items() const;
  // A string, or the strings in an array.
  std::vector<std::string> texts() const;

  // Compact, with sorted names.
  std::string Dump() const;
  const json_t* value() const { return value_.get(); }

 private:
  explicit Json(std::shared_ptr<json_t> value) : value_(std::move(value)) {}

  std::shared_ptr<json_t> value_;  // keeps the whole document alive
};

}  // namespace flotilla::oidc
