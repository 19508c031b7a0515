#include "client/schemas/avro/avro_schema.h"

#include <algorithm>
#include <deque>
#include <set>
#include <utility>

#include "client/schemas/avro/avro_type.h"
#include "client/schemas/avro/logical_text.h"
#include "client/schemas/json_tree.h"
#include "client/schemas/value_text.h"
#include "client/text/json_text.h"

namespace flotilla::schemas {
namespace {

// Each type repeats its namespace.
constexpr size_t kAvroNameBytesMax = 1024;

struct LogicalRow {
  std::string_view name;
  AvroKind kind;
  AvroLogical logical;
  int scale = 0;
};
constexpr LogicalRow kLogicalRows[] = {
    {"decimal", AvroKind::kBytes, AvroLogical::kDecimal},
    {"decimal", AvroKind::kFixed, AvroLogical::kDecimal},
    {"uuid", AvroKind::kFixed, AvroLogical::kUuid},
    {"uuid", AvroKind::kString, AvroLogical::kUuid},
    {"date", AvroKind::kInt, AvroLogical::kDate},
    {"time-millis", AvroKind::kInt, AvroLogical::kTime, 3},
    {"time-micros", AvroKind::kLong, AvroLogical::kTime, 6},
    {"timestamp-millis", AvroKind::kLong, AvroLogical::kTimestamp, 3},
    {"timestamp-micros", AvroKind::kLong, AvroLogical::kTimestamp, 6},
    {"timestamp-nanos", AvroKind::kLong, AvroLogical::kTimestamp, 9},
    {"local-timestamp-millis", AvroKind::kLong, AvroLogical::kLocalTimestamp, 3},
    {"local-timestamp-micros", AvroKind::kLong, AvroLogical::kLocalTimestamp, 6},
    {"local-timestamp-nanos", AvroKind::kLong, AvroLogical::kLocalTimestamp, 9},
};

// The specification has an invalid logical type ignored.
void SetLogicalType(const Json& json, AvroType& type) {
  const auto matches = [&](const LogicalRow& row) { return row.kind == type.kind && row.name == TextOf(json, "logicalType"); };
  const LogicalRow* const row = std::ranges::find_if(kLogicalRows, matches);
  if (row == std::end(kLogicalRows) || (row->logical == AvroLogical::kUuid && type.kind == AvroKind::kFixed && type.fixed_bytes != 16))
    return;
  type.scale = row->scale;
  if (row->logical == AvroLogical::kDecimal) {
    const int64_t precision = IntegerOf(json, "precision").value_or(0);
    const int64_t scale = IntegerOf(json, "scale").value_or(0);
    if (precision < 1 || precision > kDecimalDigitsMax || scale < 0 || scale > precision) return;
    type.precision = static_cast<int>(precision);
    type.scale = static_cast<int>(scale);
  }
  type.logical = row->logical;
}

std::optional<AvroKind> AvroKindOf(std::string_view name) {
  const auto* const found = std::ranges::find(kAvroKindNames, name == "error" ? "record" : name);
  if (found == kAvroKindNames.end() || name == "union") return std::nullopt;
  return static_cast<AvroKind>(found - kAvroKindNames.begin());
}

bool IsPrimitiveName(std::string_view name) { return AvroKindOf(name).value_or(AvroKind::kUnion) <= AvroKind::kString; }

// Java also accepts letters beyond ASCII.
bool IsAvroName(std::string_view name) {
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  const auto is_allowed = [&](char c) { return is_digit(c) || c == '_' || (c & 0x80) != 0 || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z'); };
  return !name.empty() && !is_digit(name.front()) && std::ranges::all_of(name, is_allowed);
}

std::string FullName(std::string_view name, std::string_view space) {
  if (name.starts_with('.')) return std::string(name.substr(1));
  return space.empty() || name.contains('.') ? std::string(name) : std::string(space) + "." + std::string(name);
}

std::string_view RelativeName(std::string_view name, std::string_view space) {
  const size_t dot = name.rfind('.');
  return dot != std::string_view::npos && name.substr(0, dot) == space ? name.substr(dot + 1) : name;
}

// Avro for Java allows the comments of C++. They become spaces.
std::string WithoutComments(std::string text) {
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '"') {
      for (++i; i < text.size() && text[i] != '"'; ++i) i += text[i] == '\\' ? 1 : 0;
    } else if (const bool is_block = text.compare(i, 2, "/*") == 0; is_block || text.compare(i, 2, "//") == 0) {
      const size_t end = is_block ? text.find("*/", i + 2) : std::min(text.find_first_of("\r\n", i), text.size());
      if (end == std::string::npos) break;
      for (; i < end + (is_block ? 2 : 0); ++i) text[i] = text[i] == '\n' ? '\n' : ' ';
      --i;
    }
  }
  return text;
}

// Removes the attributes that have their default values, from a parsed type or field.
void Normalize(Json& json) {
  if (json.is_array()) std::for_each(json.begin(), json.end(), Normalize);
  if (!json.is_object()) return;
  for (const auto& [name, standard] :
       {std::pair<const char*, Json>{"doc", ""}, {"scale", 0}, {"aliases", Json::array()}, {"order", "ASCENDING"}}) {
    if (MemberOf(json, name) == standard) json.erase(name);
  }
  if (MemberOf(json, "aliases").is_array()) std::sort(json["aliases"].begin(), json["aliases"].end());
  for (const char* name : {"type", "fields", "items", "values"}) {
    if (json.contains(name)) Normalize(json[name]);
  }
}

// Parsing also rewrites the JSON to one spelling: names are full, and {"type":"string"} is "string". Null: `problem` says why.
class AvroParser {
 public:
  explicit AvroParser(std::deque<AvroType>& types) : types_(types) {}

  const AvroType* Parse(Json& json, std::string_view space) {
    if (json.is_string()) return Find(json, space);
    if (json.is_array()) return ParseUnion(json, space);
    const std::string_view kind_name = TextOf(json, "type");
    if (kind_name.empty()) return Fail("a type is a name, an array, or an object whose \"type\" is a name, not " + Quoted(JsonText(json)));
    const std::optional<AvroKind> kind = AvroKindOf(kind_name);
    if (!kind || (json.size() == 1 && IsPrimitiveName(kind_name))) {
      json = std::string(kind_name);
      return Find(json, space);
    }
    AvroType& type = Add(*kind);
    if (type.is_named() && !Define(json, space, type)) return nullptr;
    if (!ParseContent(json, space, type)) return nullptr;
    SetLogicalType(json, type);
    type.connect_time = FindConnectTime(TextOf(json, "connect.name"));
    return &type;
  }

  // Once all types are complete.
  void CheckDefaults() {
    Budget budget(kComparisonBudget);
    for (const AvroType& type : types_) {
      for (const AvroField& field : type.fields) {
        if (!field.default_json || !flaw.empty()) continue;
        std::string unused;
        const client::Error error = EncodeAvro(*field.type, *field.default_json, AvroJson::kDefault, "", budget, unused);
        if (!error.ok()) flaw = "the default of field " + Quoted(field.name) + " is invalid: " + std::string(error.message());
      }
    }
  }

  Problem problem;
  std::string flaw;

 private:
  const AvroType* Fail(std::string message) {
    problem.Set(std::move(message));
    return nullptr;
  }

  AvroType& Add(AvroKind kind) {
    return types_.emplace_back(AvroType{.kind = kind, .name = std::string(kAvroKindNames[static_cast<size_t>(kind)])});
  }

  const AvroType* Find(Json& json, std::string_view space) {
    const std::string name(TextOf(json));
    const std::optional<AvroKind> kind = AvroKindOf(name);
    if (kind && IsPrimitiveName(name)) {
      const AvroType*& primitive = named_[name];
      if (primitive == nullptr) primitive = &Add(*kind);
      return primitive;
    }
    auto found = named_.find(FullName(name, space));
    if (found == named_.end()) found = named_.find(name);
    if (found == named_.end()) return Fail("the type " + Quoted(name) + " is not defined; define it before its use, or add a reference");
    json = found->first;
    return found->second;
  }

  void CheckName(std::string_view name) {
    if (flaw.empty() && !IsAvroName(name)) flaw = Quoted(name) + " is not a valid name; use letters, digits and '_', and no digit first";
  }

  bool Define(Json& json, std::string_view space, AvroType& type) {
    if (TextOf(json, "name").empty()) return problem.Set("a " + type.name + " needs a \"name\"");
    type.name = FullName(TextOf(json, "name"), MemberOf(json, "namespace").is_string() ? TextOf(json, "namespace") : space);
    if (type.name.size() > kAvroNameBytesMax) return problem.Set("the name " + Quoted(type.name) + " is longer than 1,024 bytes");
    if (IsPrimitiveName(type.name) || !named_.emplace(type.name, &type).second) {
      return problem.Set("the type " + Quoted(type.name) + " is defined twice");
    }
    CheckName(type.short_name());
    for (const Json& alias : ArrayOf(json, "aliases")) type.aliases.emplace_back(RelativeName(TextOf(alias), type.space()));
    std::ranges::sort(type.aliases);
    json["name"] = type.name;
    json["aliases"] = type.aliases;
    json.erase("namespace");
    return true;
  }

  bool ParseContent(Json& json, std::string_view space, AvroType& type) {
    switch (type.kind) {
      case AvroKind::kRecord:
        if (!MemberOf(json, "fields").is_array()) return problem.Set("the record " + Quoted(type.name) + " needs an array \"fields\"");
        return std::ranges::all_of(json["fields"], [&](Json& field) { return ParseField(field, type); });
      case AvroKind::kEnum: return ParseSymbols(json, type);
      case AvroKind::kArray:
      case AvroKind::kMap: {
        const std::string member = type.kind == AvroKind::kArray ? "items" : "values";
        if (!json.contains(member)) return problem.Set("the " + type.name + " needs \"" + member + "\"");
        type.members.push_back(Parse(json[member], space));
        return type.members.front() != nullptr || problem.In("[]");
      }
      case AvroKind::kFixed: {
        const int64_t size = IntegerOf(json, "size").value_or(-1);
        type.fixed_bytes = static_cast<size_t>(size);
        return (size >= 0 && size <= INT32_MAX) || problem.Set("the fixed " + Quoted(type.name) + " needs a \"size\" from 0");
      }
      default: return true;
    }
  }

  bool ParseField(Json& json, AvroType& record) {
    AvroField field{.name = std::string(TextOf(json, "name"))};
    if (field.name.empty() || !json.contains("type"))
      return problem.Set("a field needs a \"name\" and a \"type\": " + Quoted(JsonText(json)));
    if (!record.indexes.emplace(field.name, record.fields.size()).second)
      return problem.Set("it is defined twice") || problem.In(field.name);
    CheckName(field.name);
    field.type = Parse(json["type"], record.space());
    if (field.type == nullptr) return problem.In(field.name);
    if (json.contains("default")) field.default_json = JsonText(json["default"]);
    for (const Json& alias : ArrayOf(json, "aliases")) field.aliases.emplace_back(TextOf(alias));
    if (TextOf(json, "order") == "ascending") json.erase("order");
    cli::AppendJsonString(field.name, field.json_name);
    field.json_name += ':';
    record.fields.push_back(std::move(field));
    return true;
  }

  bool ParseSymbols(const Json& json, AvroType& type) {
    if (!MemberOf(json, "symbols").is_array()) return problem.Set("the enum " + Quoted(type.name) + " needs an array \"symbols\"");
    for (const Json& symbol : ArrayOf(json, "symbols")) {
      const std::string& name = type.symbols.emplace_back(TextOf(symbol));
      CheckName(name);
      if (!type.indexes.emplace(name, type.indexes.size()).second) return problem.Set("the symbol " + Quoted(name) + " is defined twice");
    }
    type.has_default_symbol = !MemberOf(json, "default").is_null();
    if (!type.has_default_symbol || type.indexes.contains(TextOf(json, "default"))) return true;
    return problem.Set("the default of the enum " + Quoted(type.name) + " is not one of its symbols");
  }

  const AvroType* ParseUnion(Json& json, std::string_view space) {
    AvroType& type = Add(AvroKind::kUnion);
    std::set<std::string_view> names;
    for (Json& branch : json) {
      const AvroType* const member = Parse(branch, space);
      if (member == nullptr) return nullptr;
      if (member->kind == AvroKind::kUnion) return Fail("a union cannot be a branch of a union");
      if (!names.insert(member->name).second) return Fail("the union has " + Quoted(member->name) + " twice");
      type.members.push_back(member);
    }
    return &type;
  }

  std::deque<AvroType>& types_;
  std::map<std::string, const AvroType*, std::less<>> named_;  // also the plain primitives
};

class AvroSchema final : public Schema {
 public:
  client::Error Parse(std::span<const Document> documents) {
    AvroParser parser(types_);
    for (const Document& document : documents) {
      FLOTILLA_ASSIGN_OR_RETURN_ERROR(Json json, ParseJson(WithoutComments(document.text)));
      root_ = parser.Parse(json, "");
      if (root_ == nullptr) return kInvalidSchema(parser.problem.Text());
      description_.identity = JsonText(json);
      Normalize(json);
      description_.normalized = JsonText(json);
    }
    parser.CheckDefaults();
    description_.flaw = parser.flaw;
    has_ambiguous_union_ = std::ranges::any_of(types_, &AvroType::is_ambiguous);
    return AppendCompactJson(WithoutComments(documents.back().text), description_.text);
  }

  std::vector<Problem> CheckReads(const Schema& writer, Budget& budget) const override {
    return CheckAvroReads(*root_, *dynamic_cast<const AvroSchema&>(writer).root_, budget);
  }

  client::Error Decode(const Payload& payload, Budget& budget, DecodedValue& decoded) const override {
    return DecodeAvro(*root_, payload, has_ambiguous_union_, budget, decoded);
  }

  client::Error Validate(const Payload& payload, Budget& budget) const override {
    DecodedValue unused;
    return DecodeAvro(*root_, payload, /*with_branches=*/false, budget, unused);
  }

  client::Error Encode(std::string_view json, const EncodeHints& hints, std::string& out) const override {
    std::string compact;
    if (client::Error error = AppendCompactJson(json, compact); !error.ok()) return kInvalidRecord(std::string(error.message()));
    Budget budget = Budget::ForRecords(json.size() + description_.bytes);
    return EncodeAvro(*root_, compact, AvroJson::kDecoded, hints.branches, budget, out);
  }

  std::string RecordName(const MessageIndexes& /*message*/) const override { return root_->is_named() ? root_->name : ""; }

 private:
  std::deque<AvroType> types_;
  const AvroType* root_ = nullptr;
  bool has_ambiguous_union_ = false;
};

}  // namespace

client::Result<std::shared_ptr<Schema>> ParseAvroSchema(std::span<const Document> documents) {
  auto schema = std::make_shared<AvroSchema>();
  if (client::Error error = schema->Parse(documents); !error.ok()) return error;
  return std::shared_ptr<Schema>(std::move(schema));
}

}  // namespace flotilla::schemas
