// Whether a value satisfies a JSON Schema.
#include <re2/re2.h>

#include <algorithm>
#include <cmath>

#include "client/schemas/json/json_rules.h"

namespace flotilla::schemas {
namespace {

JsonType TypeOf(const Json& value) {
  if (value.is_number_float()) return std::trunc(value.get<double>()) == value.get<double>() ? JsonType::kInteger : JsonType::kFraction;
  if (value.is_number()) return JsonType::kInteger;
  if (value.is_structured()) return value.is_array() ? JsonType::kArray : JsonType::kObject;
  return value.is_string() ? JsonType::kString : value.is_boolean() ? JsonType::kBoolean : JsonType::kNull;
}

// The cost of reading all of it.
size_t WeightOf(const Json& value) {
  size_t weight = 4 + TextOf(value).size() / 8;
  if (!value.is_structured()) return weight;
  for (const Json& inner : value) weight += WeightOf(inner);
  return weight;
}

class JsonValidation {
 public:
  explicit JsonValidation(Budget& budget) : budget_(budget) {}

  bool Check(const JsonRules* rules, const Json& value) {
    if (rules == nullptr) return true;
    if (depth_ == kRecursionMax) gave_up = true;
    if (!Spend(Budget::kStep)) return false;
    ++depth_;
    const bool valid = CheckType(*rules, value) && CheckCombinations(*rules, value);
    --depth_;
    return valid;
  }

  Problem problem;
  // A failure can turn into a success under "not", so this one is kept apart.
  bool gave_up = false;

 private:
  bool Spend(size_t units) {
    gave_up = gave_up || !budget_.Spend(units);
    return !gave_up;
  }

  // The failure of an alternative is not reported, and its message is not worth making.
  bool Holds(const JsonRules* rules, const Json& value) {
    const bool was_quiet = std::exchange(quiet_, true);
    const bool valid = Check(rules, value);
    quiet_ = was_quiet;
    return valid;
  }

  bool Fail(const Json& value, std::string_view why) { return !quiet_ && problem.Set(Quoted(JsonText(value)) + " " + std::string(why)); }
  bool In(std::string_view step) { return !quiet_ && problem.In(step); }

  bool CheckCount(const Json& value, size_t count, const CountRange& range, std::string_view what) {
    if (count >= range.min && count <= range.max) return true;
    return Fail(value, (count < range.min ? "has fewer than " + std::to_string(range.min) : "has more than " + std::to_string(range.max)) +
                           " " + std::string(what));
  }

  bool CheckType(const JsonRules& rules, const Json& value) {
    const JsonType type = TypeOf(value);
    if ((rules.types & BitOf(type)) == 0) return Fail(value, rules.types == 0 ? "is not allowed here" : "has the wrong type");
    if (rules.values) {
      const auto equals = [&](const Json* allowed) { return Spend(WeightOf(*allowed)) && *allowed == value; };
      if (std::ranges::none_of(*rules.values, equals)) return Fail(value, "is not one of the allowed values");
    }
    if (value.is_number()) return CheckNumber(rules, value);
    if (value.is_string()) return CheckString(rules, value);
    if (value.is_array()) return CheckArray(rules, value);
    return !value.is_object() || CheckObject(rules, value);
  }

  bool CheckNumber(const JsonRules& rules, const Json& value) {
    const auto number = value.get<long double>();
    if (rules.minimum && (number < rules.minimum->value || (rules.minimum->exclusive && number == rules.minimum->value))) {
      return Fail(value, "is too small");
    }
    if (rules.maximum && (number > rules.maximum->value || (rules.maximum->exclusive && number == rules.maximum->value))) {
      return Fail(value, "is too large");
    }
    return !rules.multiple_of || IsMultiple(number, *rules.multiple_of) || Fail(value, "does not satisfy multipleOf");
  }

  bool CheckString(const JsonRules& rules, const Json& value) {
    const auto& text = value.get_ref<const std::string&>();
    if (!Spend(text.size() / 8)) return false;
    const auto characters = static_cast<size_t>(std::ranges::count_if(text, [](char c) { return (c & 0xC0) != 0x80; }));
    if (!CheckCount(value, characters, rules.length, "characters")) return false;
    return !rules.pattern || rules.pattern->Matches(text, budget_) != false ||
           Fail(value, "does not match " + Quoted(rules.pattern->source));
  }

  bool CheckArray(const JsonRules& rules, const Json& value) {
    if (!CheckCount(value, value.size(), rules.item_count, "items") || !Spend(value.size())) return false;
    size_t contained = 0;
    for (size_t i = 0; i < value.size(); ++i) {
      if (!Check(i < rules.first_items.size() ? rules.first_items[i] : rules.other_items, value[i])) return In("[]");
      contained += rules.contains != nullptr && Holds(rules.contains, value[i]) ? 1 : 0;
    }
    if (rules.contains != nullptr && !CheckCount(value, contained, rules.contains_count, "items that satisfy \"contains\"")) return false;
    if (!rules.unique_items || !Spend(Budget::kStep * WeightOf(value))) return true;
    std::set<std::string> seen;
    const auto is_new = [&seen](const Json& item) { return seen.insert(JsonText(Normalized(item))).second; };
    return std::ranges::all_of(value, is_new) || Fail(value, "has the same item twice");
  }

  // 1.0 is the same as 1.
  static Json Normalized(const Json& value) {
    const bool is_whole = value.is_number_float() && TypeOf(value) == JsonType::kInteger && std::abs(value.get<double>()) < 0x1p63;
    return is_whole ? Json(value.get<int64_t>()) : value;
  }

  bool CheckObject(const JsonRules& rules, const Json& value) {
    if (!CheckCount(value, value.size(), rules.property_count, "properties")) return false;
    for (const std::string& name : rules.required) {
      if (!Spend(Budget::kStep) || !value.contains(name)) return problem.Set("it is required, and missing") || In(name);
    }
    for (const auto& [name, member] : value.get_ref<const Json::object_t&>()) {
      if (!Spend(Budget::kStep + name.size() / 8)) return false;
      for (const JsonRules* inner : RulesOfProperty(rules, name, budget_)) {
        if (!Check(inner, member)) return In(name);
      }
      if (rules.property_names != nullptr && !Check(rules.property_names, name)) return false;
      for (auto [dependency, end] = rules.dependencies.equal_range(name); dependency != end; ++dependency) {
        if (!Check(dependency->second, value)) return false;
      }
    }
    return true;
  }

  bool CheckCombinations(const JsonRules& rules, const Json& value) {
    const auto holds = [&](const JsonRules* inner) { return Holds(inner, value); };
    if (!std::ranges::all_of(rules.all_of, [&](const JsonRules* inner) { return Check(inner, value); })) return false;
    if (!rules.any_of.empty() && std::ranges::none_of(rules.any_of, holds)) return Fail(value, "satisfies no schema of anyOf");
    if (!rules.one_of.empty() && std::ranges::count_if(rules.one_of, holds) != 1)
      return Fail(value, "must satisfy exactly one schema of oneOf");
    if (rules.negated != nullptr && holds(rules.negated)) return Fail(value, "satisfies the schema of \"not\"");
    return rules.condition == nullptr || Check(holds(rules.condition) ? rules.then : rules.otherwise, value);
  }

  Budget& budget_;
  size_t depth_ = 0;
  bool quiet_ = false;
};

}  // namespace

std::optional<bool> JsonPattern::Matches(const std::string& text, Budget& budget) const {
  // RE2's slowest engine takes the product of the two sizes.
  const size_t cost = compiled == nullptr ? 0 : text.size() * (1 + static_cast<size_t>(compiled->ProgramSize()) / 16);
  if (!budget.Spend(Budget::kStep + cost) || compiled == nullptr) return std::nullopt;
  return RE2::PartialMatch(text, *compiled);
}

// 0.07 is a multiple of 0.01, although their doubles are not.
bool IsMultiple(long double number, long double divisor) {
  if (std::trunc(divisor) == divisor) return std::fmod(number, divisor) == 0;
  const long double quotient = number / divisor;
  return std::abs(quotient - std::round(quotient)) <= std::abs(quotient) * 1e-15L;
}

std::vector<const JsonRules*> RulesOfProperty(const JsonRules& rules, const std::string& name, Budget& budget) {
  std::vector<const JsonRules*> found;
  if (const auto declared = rules.properties.find(name); declared != rules.properties.end()) found.push_back(declared->second);
  bool may_match = false;
  for (const auto& [pattern, inner] : rules.pattern_properties) {
    const std::optional<bool> matches = pattern.Matches(name, budget);
    may_match = may_match || !matches;
    if (matches == true) found.push_back(inner);
  }
  if (found.empty() && !may_match && rules.other_properties != nullptr) found.push_back(rules.other_properties);
  return found;
}

std::optional<Problem> ValidateJson(const JsonRules& rules, const Json& value, Budget& budget) {
  JsonValidation validation(budget);
  const bool valid = validation.Check(&rules, value);
  if (validation.gave_up || budget.left() == 0) return Problem(kTooComplexToCheck);
  return valid ? std::nullopt : std::optional(validation.problem);
}

}  // namespace flotilla::schemas
