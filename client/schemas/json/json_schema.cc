#include "client/schemas/json/json_schema.h"

#include <algorithm>
#include <deque>
#include <utility>

#include "client/schemas/json/json_rules.h"
#include "client/text/json_text.h"
#include "storage/base/text.h"

namespace flotilla::schemas {
namespace {

// Every subschema with an $id repeats its base.
constexpr size_t kUriBytesMax = 1024;
// A subschema takes about 600 bytes, and as few as three in the text.
constexpr size_t kSubschemasMax = 50'000;

struct JsonSchemaParts {
  std::deque<Json> documents;
  std::deque<JsonRules> rules;
  std::map<std::string, JsonPattern> patterns;
};

// Enough of RFC 3986 for $id and $ref: an absolute URI, a path from the root, or a path from the base's folder.
std::string ResolveUri(std::string_view base, std::string_view uri) {
  if (uri.empty() || uri.contains(':')) return std::string(uri.empty() ? base : uri);
  const size_t host = base.find("://");
  const size_t root = host == std::string_view::npos ? 0 : std::min(base.find('/', host + 3), base.size());
  if (uri.starts_with('/')) return std::string(base.substr(0, root)).append(uri);
  base = base.substr(0, base.rfind('/') + 1);
  for (; uri.starts_with("./") || (uri.starts_with("../") && base.size() > root + 1); uri.remove_prefix(uri.find('/') + 1)) {
    if (uri.starts_with("../")) base = base.substr(0, base.rfind('/', base.size() - 2) + 1);
  }
  return std::string(base).append(uri);
}

const Json* FollowPointer(const Json* node, std::string_view pointer) {
  while (!pointer.empty() && node != nullptr) {
    const std::string_view escaped = pointer.substr(1, pointer.find('/', 1) - 1);
    pointer.remove_prefix(1 + escaped.size());
    std::string step;
    for (size_t i = 0; i < escaped.size(); ++i) {
      if (escaped[i] == '~' && i + 1 < escaped.size()) step += escaped[++i] == '1' ? '/' : '~';
      else step += escaped[i];
    }
    const size_t index = ParseNumber<size_t>(step).value_or(SIZE_MAX);
    if (node->is_array()) node = index < node->size() ? &(*node)[index] : nullptr;
    else node = node->contains(step) ? &MemberOf(*node, step) : nullptr;
  }
  return node;
}

class JsonSchemaParser {
 public:
  JsonSchemaParser(std::span<const Document> documents, JsonSchemaParts& parts) : documents_(documents), parts_(parts) {}

  const JsonRules* Add(size_t index, const Json& document) {
    const std::string_view draft = TextOf(document, "$schema");
    Scope scope{.document = index, .ref_hides_siblings = !draft.contains("/draft/20")};
    Register(documents_[index].name, document, scope);
    return RulesOf(document, scope);
  }

  // A work list, because a chain of $refs may be longer than the stack allows.
  client::Error ResolveReferences() {
    for (; !unresolved_.empty() && error_.empty(); unresolved_.pop_front()) {
      auto [rules, scope, keyword] = unresolved_.front();
      const std::string_view reference = TextOf(*rules->source, keyword);
      // With one possible target, a dynamic reference is an ordinary one.
      if (keyword != "$ref" && dynamic_anchors_.count(reference.substr(reference.find('#') + 1)) > 1) {
        rules->is_dynamic = true;
        warnings.insert("the " + std::string(keyword) + " " + Quoted(reference) + " has several possible targets, so validation skips it");
        continue;
      }
      const Json* const target = Find(reference, scope);
      rules->is_dynamic = rules->is_dynamic || target == nullptr;
      const std::string missing = "the " + std::string(keyword) + " " + Quoted(reference) + " is not in the schema or its references";
      if (target == nullptr && keyword == "$ref") return kInvalidSchema(missing);
      if (target == nullptr) warnings.insert(missing + ", so validation skips it");
      else rules->children.push_back(rules->all_of.emplace_back(RulesOf(*target, scope)));
    }
    const JsonRules* const anything = RulesOf(parts_.documents.emplace_back(true), {.base = &resources_.begin()->first});
    Budget budget(kComparisonBudget / 16);
    for (JsonRules& rules : parts_.rules) SimplifyUnevaluated(rules, anything, budget);
    return error_.empty() ? client::Error() : kInvalidSchema(error_);
  }

  std::string flaw;
  std::set<std::string> warnings;

 private:
  using ResourceName = std::pair<std::string, size_t>;  // a URI, and the document that defines it
  struct Scope {
    const ResourceName* base = nullptr;
    size_t document = 0;
    bool ref_hides_siblings = true;  // up to draft 7
  };
  struct Unresolved {
    JsonRules* rules = nullptr;
    Scope scope;
    std::string_view keyword;
  };

  void Register(const std::string& uri, const Json& node, Scope& scope) {
    if (uri.size() > kUriBytesMax) error_ = "the $id " + Quoted(uri) + " is too long";
    scope.base = &resources_.insert_or_assign({uri.substr(0, kUriBytesMax), scope.document}, &node).first->first;
  }

  // Among the document's own references, then in the document, and then in any.
  auto FindResource(const std::string& uri, const Scope& scope) const {
    const std::string resolved = ResolveUri(scope.base->first, uri);
    const std::map<std::string, size_t>& references = documents_[scope.document].references;
    for (const std::string& name : {resolved, uri}) {
      if (const auto named = references.find(name); !uri.empty() && named != references.end()) return resources_.find(*named);
    }
    if (const auto own = resources_.find({resolved, scope.document}); own != resources_.end()) return own;
    for (const auto& [name, document] : references) {
      if (const auto by_id = resources_.find({resolved, document}); by_id != resources_.end()) return by_id;
    }
    for (const std::string& name : {resolved, uri}) {
      if (const auto any = resources_.lower_bound({name, 0}); any != resources_.end() && any->first.first == name) return any;
    }
    return resources_.end();
  }

  const Json* Find(std::string_view reference, Scope& scope) const {
    const size_t hash = std::min(reference.find('#'), reference.size());
    const auto resource = FindResource(std::string(reference.substr(0, hash)), scope);
    if (resource == resources_.end()) return nullptr;
    scope.base = &resource->first;
    scope.document = resource->first.second;
    const std::string fragment = cli::PercentDecoded(reference.substr(std::min(hash + 1, reference.size()))).value_or("?");
    if (fragment.empty() || fragment.front() == '/') return FollowPointer(resource->second, fragment);
    const auto anchor = anchors_.find({resource->second, fragment});
    return anchor == anchors_.end() ? nullptr : anchor->second;
  }

  void Flaw(std::string_view keyword, const Json& value, std::string_view expected) {
    if (flaw.empty()) flaw = "\"" + std::string(keyword) + "\" must be " + std::string(expected) + ", not " + Quoted(JsonText(value));
  }

  // Null if the keyword is absent, or has a value of another type.
  const Json* Keyword(const Json& node, std::string_view name, bool (Json::*has_type)() const noexcept, std::string_view expected) {
    const auto found = node.find(name);
    if (found == node.end()) return nullptr;
    if (((*found).*has_type)()) return &*found;
    Flaw(name, *found, expected);
    return nullptr;
  }

  void Identify(const Json& node, Scope& scope) {
    const std::string_view id = TextOf(node, node.contains("$id") ? "$id" : "id");
    const size_t hash = std::min(id.find('#'), id.size());
    if (hash > 0) Register(ResolveUri(scope.base->first, id.substr(0, hash)), node, scope);
    if (node.contains("$dynamicAnchor") || MemberOf(node, "$recursiveAnchor") == true)
      dynamic_anchors_.insert(TextOf(node, "$dynamicAnchor"));
    for (const std::string_view name :
         {id.substr(std::min(hash + 1, id.size())), TextOf(node, "$anchor"), TextOf(node, "$dynamicAnchor")}) {
      if (!name.empty()) anchors_.emplace(std::pair(resources_.at(*scope.base), name), &node);
    }
  }

  const JsonRules* RulesOf(const Json& node, const Scope& scope) {
    JsonRules* const parent = parent_;
    const JsonRules* const rules = ReadRules(node, scope);
    parent_ = parent;
    if (parent != nullptr) parent->children.push_back(rules);
    return rules;
  }

  const JsonRules* ReadRules(const Json& node, Scope scope) {
    if (const auto found = parsed_.find(&node); found != parsed_.end()) return found->second;
    if (parsed_.size() >= kSubschemasMax) {
      error_ = "it has more than " + std::to_string(kSubschemasMax) + " subschemas";
      return &parts_.rules.front();
    }
    JsonRules& rules = parts_.rules.emplace_back(JsonRules{.source = &node, .types = node == false ? 0 : kAllJsonTypes});
    parsed_.emplace(&node, &rules);
    parent_ = &rules;
    if (!node.is_object() && !node.is_boolean() && flaw.empty()) flaw = "a schema is an object or a boolean, not " + Quoted(JsonText(node));
    Identify(node, scope);
    for (const char* name : {"definitions", "$defs"}) RulesByName(node, name, scope);
    for (const std::string_view keyword : {"$ref", "$dynamicRef", "$recursiveRef"}) {
      if (Keyword(node, keyword, &Json::is_string, "a string") == nullptr) continue;
      unresolved_.push_back({.rules = &rules, .scope = scope, .keyword = keyword});
      // A schema with these keywords is written for a later draft, whatever it declares.
      const bool is_later_draft = node.contains("unevaluatedProperties") || node.contains("unevaluatedItems");
      if (keyword == "$ref" && scope.ref_hides_siblings && !is_later_draft) return &rules;
    }
    ReadTypes(node, rules);
    ReadScalars(node, rules);
    ReadArray(node, scope, rules);
    ReadObject(node, scope, rules);
    rules.all_of = RulesList(node, "allOf", scope);
    rules.any_of = RulesList(node, "anyOf", scope);
    rules.one_of = RulesList(node, "oneOf", scope);
    rules.negated = RulesAt(node, "not", scope);
    rules.condition = RulesAt(node, "if", scope);
    rules.then = RulesAt(node, "then", scope);
    rules.otherwise = RulesAt(node, "else", scope);
    rules.unevaluated_items = RulesAt(node, "unevaluatedItems", scope);
    rules.unevaluated_properties = RulesAt(node, "unevaluatedProperties", scope);
    return &rules;
  }

  // If only $ref and allOf apply to the same value, the evaluated properties are known, and the others are additional ones. That lets
  // two versions be compared.
  static void SimplifyUnevaluated(JsonRules& rules, const JsonRules* anything, Budget& budget) {
    if (rules.unevaluated_items == nullptr && rules.unevaluated_properties == nullptr) return;
    std::set<const JsonRules*> seen = {&rules};
    std::vector<const JsonRules*> parts = {&rules};
    for (size_t i = 0; i < parts.size(); ++i) {
      const JsonRules& part = *parts[i];
      const bool depends_on_value = !part.any_of.empty() || !part.one_of.empty() || part.condition != nullptr || part.is_dynamic ||
                                    part.source->contains("dependentSchemas") || part.source->contains("dependencies");
      if (depends_on_value ||
          !budget.Spend(Budget::kStep * (1 + part.all_of.size() + part.properties.size() + part.pattern_properties.size())))
        return;
      std::ranges::copy_if(part.all_of, std::back_inserter(parts), [&seen](const JsonRules* one) { return seen.insert(one).second; });
    }
    if (parts.size() == 1 && rules.contains == nullptr && rules.other_items == nullptr)
      rules.other_items = std::exchange(rules.unevaluated_items, nullptr);
    const auto evaluates_all = [](const JsonRules* part) {
      return part->other_properties != nullptr || part->unevaluated_properties != nullptr;
    };
    const JsonRules* const unevaluated = std::exchange(rules.unevaluated_properties, nullptr);
    if (unevaluated == nullptr || std::ranges::any_of(parts, evaluates_all)) return;
    rules.other_properties = unevaluated;
    for (const JsonRules* part : std::span(parts).subspan(1)) {
      for (const auto& [name, inner] : part->properties) rules.properties.emplace(name, anything);
      for (const auto& [pattern, inner] : part->pattern_properties) rules.pattern_properties.emplace_back(pattern, anything);
    }
  }

  const JsonRules* RulesAt(const Json& node, std::string_view name, const Scope& scope) {
    return node.contains(name) ? RulesOf(MemberOf(node, name), scope) : nullptr;
  }

  std::vector<const JsonRules*> RulesList(const Json& node, std::string_view name, const Scope& scope) {
    std::vector<const JsonRules*> list;
    Keyword(node, name, &Json::is_array, "an array");
    for (const Json& item : ArrayOf(node, name)) list.push_back(RulesOf(item, scope));
    return list;
  }

  std::map<std::string, const JsonRules*> RulesByName(const Json& node, std::string_view name, const Scope& scope) {
    std::map<std::string, const JsonRules*> map;
    Keyword(node, name, &Json::is_object, "an object");
    for (const auto& [key, value] : ObjectOf(node, name)) map.emplace(key, RulesOf(value, scope));
    return map;
  }

  unsigned TypeBits(const Json& name) {
    const auto* const found = std::ranges::find(kJsonTypeNames, TextOf(name));
    if (found == kJsonTypeNames.end()) {
      Flaw("type", name, "null, boolean, integer, number, string, array or object");
      return kAllJsonTypes;
    }
    const auto type = static_cast<JsonType>(found - kJsonTypeNames.begin());
    return BitOf(type) | (type == JsonType::kFraction ? BitOf(JsonType::kInteger) : 0);
  }

  void ReadTypes(const Json& node, JsonRules& rules) {
    if (const Json& type = MemberOf(node, "type"); !type.is_null()) rules.types = type.is_array() ? 0 : TypeBits(type);
    for (const Json& name : ArrayOf(node, "type")) rules.types |= TypeBits(name);
    if (Keyword(node, "enum", &Json::is_array, "an array") != nullptr) {
      std::vector<const Json*>& values = rules.values.emplace();
      for (const Json& value : ArrayOf(node, "enum")) values.push_back(&value);
    }
    if (!node.contains("const")) return;
    const Json* const only = &MemberOf(node, "const");
    if (rules.values) std::erase_if(*rules.values, [only](const Json* value) { return *value != *only; });
    else rules.values.emplace(1, only);
  }

  CountRange RangeOf(const Json& node, const std::string& what, CountRange range = {}) {
    for (const auto& [prefix, count] : {std::pair{"min", &range.min}, {"max", &range.max}}) {
      const Json* const value = Keyword(node, prefix + what, &Json::is_number, "a number");
      if (value != nullptr) *count = static_cast<uint64_t>(std::clamp<long double>(value->get<long double>(), 0, INT64_MAX));
    }
    return range;
  }

  // In draft 4 the exclusive keyword is a flag for the other one. `sign` is 1 for a minimum, and -1 for a maximum.
  std::optional<NumberBound> BoundOf(const Json& node, std::string_view name, std::string_view exclusive_name, int sign) {
    const Json* const inclusive = Keyword(node, name, &Json::is_number, "a number");
    const Json& exclusive = MemberOf(node, exclusive_name);
    if (exclusive.is_number() && (inclusive == nullptr || sign * exclusive.get<long double>() >= sign * inclusive->get<long double>())) {
      return NumberBound{.value = exclusive.get<long double>(), .exclusive = true};
    }
    if (inclusive == nullptr) return std::nullopt;
    return NumberBound{.value = inclusive->get<long double>(), .exclusive = exclusive == true};
  }

  JsonPattern PatternOf(const std::string& source) {
    if (parts_.patterns.size() >= kPatternsMax && !parts_.patterns.contains(source)) {
      error_ = "it has more than " + std::to_string(kPatternsMax) + " different patterns";
      return parts_.patterns.begin()->second;
    }
    const JsonPattern& pattern = parts_.patterns.try_emplace(source, source).first->second;
    if (!pattern.error().empty()) warnings.insert("validation skips the pattern " + Quoted(source) + ": " + pattern.error());
    return pattern;
  }

  void ReadScalars(const Json& node, JsonRules& rules) {
    rules.minimum = BoundOf(node, "minimum", "exclusiveMinimum", 1);
    rules.maximum = BoundOf(node, "maximum", "exclusiveMaximum", -1);
    const Json* const divisor = Keyword(node, "multipleOf", &Json::is_number, "a number");
    if (divisor != nullptr && divisor->get<long double>() > 0) rules.multiple_of = divisor->get<long double>();
    rules.length = RangeOf(node, "Length");
    if (const Json* pattern = Keyword(node, "pattern", &Json::is_string, "a string"))
      rules.pattern = PatternOf(pattern->get<std::string>());
  }

  void ReadArray(const Json& node, const Scope& scope, JsonRules& rules) {
    const bool is_old_tuple = MemberOf(node, "items").is_array();
    rules.first_items = RulesList(node, is_old_tuple ? "items" : "prefixItems", scope);
    rules.other_items = RulesAt(node, is_old_tuple ? "additionalItems" : "items", scope);
    rules.item_count = RangeOf(node, "Items");
    rules.unique_items = MemberOf(node, "uniqueItems") == true;
    rules.contains = RulesAt(node, "contains", scope);
    rules.contains_count = RangeOf(node, "Contains", rules.contains_count);
  }

  void ReadObject(const Json& node, const Scope& scope, JsonRules& rules) {
    rules.property_count = RangeOf(node, "Properties");
    Keyword(node, "required", &Json::is_array, "an array");
    for (const Json& name : ArrayOf(node, "required")) rules.required.emplace(TextOf(name));
    rules.properties = RulesByName(node, "properties", scope);
    for (const auto& [pattern, inner] : RulesByName(node, "patternProperties", scope)) {
      rules.pattern_properties.emplace_back(PatternOf(pattern), inner);
    }
    rules.other_properties = RulesAt(node, "additionalProperties", scope);
    rules.property_names = RulesAt(node, "propertyNames", scope);
    for (const char* keyword : {"dependencies", "dependentRequired", "dependentSchemas"}) {
      for (const auto& [name, value] : ObjectOf(node, keyword)) {
        const Json& schema = value.is_array() ? parts_.documents.emplace_back(Json{{"required", value}}) : value;
        rules.dependencies.emplace(name, RulesOf(schema, scope));
      }
    }
  }

  const std::span<const Document> documents_;
  JsonSchemaParts& parts_;
  std::map<ResourceName, const Json*> resources_;
  std::multiset<std::string_view> dynamic_anchors_;                     // "" for $recursiveAnchor
  std::map<std::pair<const Json*, std::string>, const Json*> anchors_;  // by resource and name
  std::map<const Json*, const JsonRules*> parsed_;
  std::deque<Unresolved> unresolved_;
  JsonRules* parent_ = nullptr;  // whose keywords are being read
  std::string error_;
};

class JsonSchema final : public Schema {
 public:
  client::Error Parse(std::span<const Document> documents) {
    JsonSchemaParser parser(documents, parts_);
    for (size_t i = 0; i < documents.size(); ++i) {
      FLOTILLA_ASSIGN_OR_RETURN_ERROR(Json json, ParseJson(documents[i].text));
      root_ = parser.Add(i, parts_.documents.emplace_back(std::move(json)));
    }
    if (client::Error error = parser.ResolveReferences(); !error.ok()) return error;
    description_.flaw = parser.flaw;
    description_.warnings = {parser.warnings.begin(), parser.warnings.end()};
    description_.warnings.resize(std::min(parser.warnings.size(), kProblemsMax));
    description_.normalized = description_.identity = JsonText(*root_->source);
    return AppendCompactJson(documents.back().text, description_.text);
  }

  std::vector<Problem> CheckReads(const Schema& writer, Budget& budget) const override {
    return CheckJsonReads(*root_, *dynamic_cast<const JsonSchema&>(writer).root_, budget);
  }

  // A value that breaks the schema's rules is still readable.
  client::Error Decode(const Payload& payload, Budget& budget, DecodedValue& decoded) const override {
    budget.Spend(payload.bytes.size());
    std::string compact;
    const client::Error error = AppendCompactJson(payload.bytes, payload.readable ? compact : decoded.json);
    if (error.ok() && payload.readable) AppendReadableJson(root_, compact, decoded.json);
    return error.ok() ? error : kInvalidRecord(std::string(error.message()));
  }

  client::Error Validate(const Payload& payload, Budget& budget) const override {
    const client::Result<Json> value = ParseJson(payload.bytes);
    if (!value.ok())
      return (payload.bytes.size() > kJsonTreeBytesMax ? kRecordTooComplex : kInvalidRecord)(std::string(value.error().message()));
    const std::optional<Problem> problem = ValidateJson(*root_, *value, budget);
    return problem ? problem->OfRecord() : client::Error();
  }

  client::Error Encode(std::string_view json, const EncodeHints& /*hints*/, std::string& out) const override {
    Budget budget = Budget::ForCheck(json.size(), description_.bytes);
    const client::Error error = Validate({.bytes = json}, budget);
    return error.ok() ? AppendCompactJson(json, out) : error;
  }

  std::string RecordName(const MessageIndexes& /*message*/) const override { return std::string(TextOf(*root_->source, "title")); }

 private:
  JsonSchemaParts parts_;
  const JsonRules* root_ = nullptr;
};

}  // namespace

client::Result<std::shared_ptr<Schema>> ParseJsonSchema(std::span<const Document> documents) {
  auto schema = std::make_shared<JsonSchema>();
  if (client::Error error = schema->Parse(documents); !error.ok()) return error;
  return std::shared_ptr<Schema>(std::move(schema));
}

}  // namespace flotilla::schemas
