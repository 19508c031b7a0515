#include "storage/oidc/json.h"

#include <jansson.h>

#include <cmath>
#include <cstdint>

namespace flotilla::oidc {

Json Json::ParseObject(std::string_view text) {
  const std::shared_ptr<json_t> value(json_loadb(text.data(), text.size(), JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL, nullptr),
                                      json_decref);
  return Json(json_is_object(value.get()) ? value : nullptr);
}

Json Json::ObjectOf(const std::map<std::string, std::string>& members) {
  const std::shared_ptr<json_t> object(json_object(), json_decref);
  for (const auto& [name, text] : members) json_object_set_new(object.get(), name.c_str(), json_stringn(text.data(), text.size()));
  return Json(object);
}

bool Json::present() const { return value() != nullptr && json_typeof(value()) != JSON_NULL; }

bool Json::is_array() const { return json_is_array(value()); }

bool Json::is_object() const { return json_is_object(value()); }

Json Json::operator[](std::string_view name) const { return Json({value_, json_object_get(value(), std::string(name).c_str())}); }

std::string Json::text() const { return json_is_string(value()) ? json_string_value(value()) : ""; }

std::optional<double> Json::number() const { return json_is_number(value()) ? std::optional(json_number_value(value())) : std::nullopt; }

std::optional<std::string> Json::scalar() const {
  constexpr double kExactIntegerLimit = 0x1p53;
  if (json_is_string(value())) return text();
  if (json_is_boolean(value())) return json_is_true(value()) ? "true" : "false";
  const std::optional<double> real = number();
  if (!real || std::trunc(*real) != *real || std::abs(*real) >= kExactIntegerLimit) return std::nullopt;
  return std::to_string(static_cast<int64_t>(*real));
}

std::vector<Json> Json::items() const {
  std::vector<Json> items;
  items.reserve(json_array_size(value()));
  for (size_t i = 0; i < json_array_size(value()); ++i) items.push_back(Json({value_, json_array_get(value(), i)}));
  return items;
}

std::vector<std::string> Json::texts() const {
  if (json_is_string(value())) return {text()};
  std::vector<std::string> texts;
  for (const Json& item : items()) {
    if (json_is_string(item.value())) texts.push_back(item.text());
  }
  return texts;
}

std::string Json::Dump() const {
  constexpr size_t kFlags = JSON_COMPACT | JSON_SORT_KEYS;
  std::string text(json_dumpb(value(), nullptr, 0, kFlags), ' ');
  json_dumpb(value(), text.data(), text.size(), kFlags);
  return text;
}

}  // namespace flotilla::oidc
