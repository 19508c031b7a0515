// The routes that take a schema or change something.
#include <algorithm>
#include <ranges>

#include "client/schemas/registry/api_call.h"
#include "client/schemas/registry/guids.h"

namespace flotilla::schemas {
namespace {

constexpr std::array<std::string_view, 7> kLevels = {"NONE", "BACKWARD",       "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE",
                                                     "FULL", "FULL_TRANSITIVE"};
constexpr std::array<std::string_view, 4> kModes = {"READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"};
// Parsing, for each byte.
constexpr size_t kParseCost = 16;

// The schema of a request.
struct Candidate {
  Json body;
  Source source;  // as it would be stored
  SchemaPointer schema;
  Digests digests;
  std::string guid;
};

bool Normalizes(const ApiCall& call) { return call.Flag("normalize") || call.EffectiveSetting(Setting::kNormalize) == "true"; }

// The caller must be allowed to see what a draft refers to, as for the candidate itself.
client::Result<Source> DraftOf(const ApiCall& call, const Json& draft) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(Source source, SourceFromJson(draft));
  for (const Reference& reference : source.references) {
    if (client::Error error = call.Need(Right::kSee, reference.subject); !error.ok()) return error;
  }
  return source;
}

// `with_maps`: as Description::text_with_maps. A serializer that normalizes writes those message indexes.
// `with_drafts`: the body's member "drafts" has, by subject, referenced schemas that are not registered yet.
client::Result<Candidate> ParseCandidate(const ApiCall& call, bool with_deleted, bool with_maps = false, bool with_drafts = false) {
  Candidate candidate;
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(candidate.body, call.Body());
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(candidate.source, SourceFromJson(candidate.body));
  const auto find = [&](const Reference& reference) {
    return call.FindVersion(reference.subject, std::to_string(reference.version), with_deleted);
  };
  client::Error denial;
  for (Reference& reference : candidate.source.references) {
    if (client::Error error = call.Need(Right::kSee, reference.subject); !error.ok()) denial = error;
    if (const auto found = find(reference); found.ok()) reference.version = found->name.version;  // of -1
  }
  if (!denial.ok()) return denial;
  const auto fetch = [&](const Reference& reference) -> client::Result<Source> {
    const Json& draft = MemberOf(MemberOf(candidate.body, "drafts"), reference.subject);
    if (with_drafts && reference.version == kDraftVersion) return DraftOf(call, draft);
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto found, find(reference));
    return found.version->schema->source;
  };
  const bool is_imported = IntegerOf(candidate.body, "id").value_or(0) > 0;
  client::Result<SchemaPointer> schema = ParseSchema(candidate.source, fetch);
  if (schema.ok() && (with_maps || (Normalizes(call) && !is_imported)) && !(*schema)->description().text_with_maps.empty()) {
    candidate.source.text = (*schema)->description().text_with_maps;
    schema = ParseSchema(candidate.source, fetch);
  }
  if (!schema.ok())
    return candidate.body.contains("schemaType") ? schema.error() : schema.error().Prefixed("as Avro, the default schemaType");
  candidate.schema = *schema;
  const Source given = candidate.source;
  candidate.source.text = candidate.schema->description().text;
  candidate.guid = ConfluentGuid(is_imported ? given : candidate.source, kNullJson);
  candidate.digests = DigestsOf(*candidate.schema, candidate.source.references);
  return candidate;
}

bool IsSame(const ApiCall& call, const Candidate& candidate, const StoredSchema& stored, bool normalized) {
  const auto digest = normalized ? &Digests::normalized : &Digests::exact;
  return stored.source.format == candidate.source.format && call.registry.DigestsOf(stored).*digest == candidate.digests.*digest;
}

// The newest version of the subject with this schema, or else with its normalized form. A null version: there is none.
ApiCall::NumberedVersion FindSame(const ApiCall& call, const Candidate& candidate, bool with_deleted) {
  const client::Result<const Versions*> versions = call.FindSubject(call.subject, with_deleted);
  if (!versions.ok()) return {};
  for (const bool normalized : {false, Normalizes(call)}) {
    for (const auto& [number, version] : std::views::reverse(**versions)) {
      if ((with_deleted || !version.deleted) && IsSame(call, candidate, *version.schema, normalized))
        return {{call.subject, number}, &version};
    }
  }
  return {};
}

Json WithWarnings(Json reply, const Candidate& candidate) {
  if (!candidate.schema->description().warnings.empty()) reply["warnings"] = candidate.schema->description().warnings;
  return reply;
}

class CompatibilityCheck {
 public:
  CompatibilityCheck(const ApiCall& call, const Schema& schema)
      : call_(call), schema_(schema), level_(call.EffectiveSetting(Setting::kLevel)) {}

  void Against(int32_t number, const Version& version) {
    if (level_ == "NONE") return;
    const std::string old_name = "version " + std::to_string(number);
    const Format old_format = version.schema->source.format;
    if (old_format != schema_.description().format)
      return messages.push_back(old_name + " has the type " + std::string(FormatName(old_format)));
    const client::Result<SchemaPointer> old = call_.registry.Parse(*version.schema);
    if (!old.ok())
      return messages.push_back(old_name + " is invalid, so delete it or use the level NONE: " + std::string(old.error().message()));
    if (!budget_.Spend(kParseCost * (*old)->description().bytes)) return Add(old_name, {Problem(kTooComplexToCompare)});
    if (!level_.starts_with("FORWARD")) Add("the new schema cannot read " + old_name, schema_.CheckReads(**old, budget_));
    if (!level_.starts_with("BACKWARD")) Add(old_name + " cannot read the new schema", (*old)->CheckReads(schema_, budget_));
  }

  // The versions that the level asks for, until one is incompatible.
  void AgainstSubject() {
    const client::Result<const Versions*> versions = call_.FindSubject(call_.subject, /*with_deleted=*/false);
    if (!versions.ok()) return;
    for (const auto& [number, version] : std::views::reverse(**versions)) {
      if (version.deleted) continue;
      Against(number, version);
      if (!messages.empty() || !level_.ends_with("_TRANSITIVE")) return;
    }
  }

  std::vector<std::string> messages;

 private:
  void Add(const std::string& what, const std::vector<Problem>& problems) {
    for (const Problem& problem : problems) messages.push_back(what + ": " + problem.Text());
  }

  const ApiCall& call_;
  const Schema& schema_;
  const std::string_view level_;
  Budget budget_{kComparisonBudget};
};

client::Error CheckWritable(const ApiCall& call) {
  if (!call.EffectiveSetting(Setting::kMode).starts_with("READONLY")) return {};
  return kNotPermitted((call.subject.empty() ? "the registry" : "the subject " + Quoted(call.subject)) + " is in read-only mode");
}

client::Error CheckNewVersion(const ApiCall& call, const Candidate& candidate) {
  if (const std::string& flaw = candidate.schema->description().flaw; !flaw.empty()) return kInvalidSchema(flaw);
  CompatibilityCheck check(call, *candidate.schema);
  check.AgainstSubject();
  if (check.messages.empty()) return {};
  return kIncompatibleSchema("the schema is incompatible with the subject " + Quoted(call.subject) + " at the level " +
                             std::string(call.EffectiveSetting(Setting::kLevel)) + ": " + cli::JoinText(check.messages, "; "));
}

// The same schema has the same id in all subjects.
client::Result<Version> ChooseId(const ApiCall& call, const Candidate& candidate, int64_t imported_id) {
  const auto& ids = call.registry.ids();
  const auto is_same = [&](const auto& entry) { return IsSame(call, candidate, *entry.second.schema, Normalizes(call)); };
  const int64_t new_id = imported_id > 0 ? imported_id : int64_t{call.registry.id_max()} + 1;
  if (new_id > INT32_MAX) return kNotPermitted("an id must be below 2^31");
  const auto known = imported_id > 0 ? ids.find(static_cast<int32_t>(imported_id)) : std::ranges::find_if(ids, is_same);
  if (known == ids.end()) {
    // Confluent's GUID is the same for one text in two formats.
    std::string guid = imported_id > 0 && !TextOf(candidate.body, "guid").empty()
                           ? cli::LowerCase(std::string(TextOf(candidate.body, "guid")))
                           : candidate.guid;
    if (std::ranges::any_of(ids, [&guid](const auto& entry) { return entry.second.schema->guid == guid; }))
      guid = Sha256Guid(candidate.source);
    return Version{.id = static_cast<int32_t>(new_id), .schema = MakeStoredSchema(candidate.source, {{"guid", guid}})};
  }
  if (!is_same(*known)) return kNotPermitted("the id " + std::to_string(imported_id) + " belongs to another schema");
  return Version{.id = known->first, .schema = known->second.schema};
}

client::Error CheckUnreferenced(const ApiCall& call, const SubjectVersion& name, bool permanent) {
  for (const auto& referrer : ReferrersOf(call.registry, name, /*with_deleted=*/permanent)) {
    if (name.version == 0 && referrer.name.subject == name.subject) continue;
    return kReferenceExists("the schema with the id " + std::to_string(referrer.version->id) + " refers to " + Quoted(name.subject) +
                            "; delete that first" + (permanent ? ", permanently" : ""));
  }
  return {};
}

client::Error CheckImportMode(const ApiCall& call) {
  if (client::Error error = call.Need(Right::kAlter, ""); !error.ok()) return error;
  const auto is_live = [&call](const auto& entry) {
    return (call.subject.empty() || entry.first == call.subject) && call.FindSubject(entry.first, false).ok();
  };
  if (call.Flag("force") || call.EffectiveSetting(Setting::kMode) == "IMPORT" || std::ranges::none_of(call.registry.subjects(), is_live))
    return {};
  return kNotPermitted("there are schemas already; to import beside them, add force=true");
}

client::Result<std::string_view> ChoiceOf(const Json& body, const std::string& member, std::span<const std::string_view> choices,
                                          const ErrorKind& error) {
  const auto lower = [](std::string_view text) { return cli::LowerCase(std::string(text)); };
  const auto choice = std::ranges::find(choices, lower(TextOf(body, member)), lower);
  if (choice != choices.end()) return *choice;
  return error("\"" + member + "\" is " + (body.contains(member) ? Quoted(TextOf(body, member)) : "missing") + "; use one of " +
               cli::JoinText(choices, ", "));
}

ApiResult PutMode(const ApiCall& call) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Json body, call.Body());
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::string_view mode, ChoiceOf(body, "mode", kModes, kInvalidMode));
  if (client::Error error = mode == "IMPORT" ? CheckImportMode(call) : client::Error(); !error.ok()) return error;
  return ApiReply{JsonText({{"mode", mode}}), {call.registry.ModeRecord(call.subject, mode)}};
}

// What the request leaves out stays as it is.
ApiResult PutConfig(const ApiCall& call) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Json body, call.Body());
  Json reply = Json::object();
  for (const char* name : {"validateFields", "validateRules"}) {
    if (MemberOf(body, name).is_null()) continue;
    if (MemberOf(body, name) != false)
      return kNotPermitted("\"" + std::string(name) + "\" needs metadata and rules, which are not supported; leave it out");
    reply[name] = false;
  }
  std::string normalize(call.registry.SettingOf(Setting::kNormalize, call.subject));
  if (const Json& given = MemberOf(body, "normalize"); !given.is_null()) {
    if (!given.is_boolean()) return kBadRequest("\"normalize\" is " + Quoted(JsonText(given)) + "; use true or false");
    normalize = JsonText(reply["normalize"] = given);
  }
  std::string_view level = call.registry.SettingOf(Setting::kLevel, call.subject);
  if (reply.empty() || !MemberOf(body, "compatibility").is_null()) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(level, ChoiceOf(body, "compatibility", kLevels, kInvalidLevel));
    reply["compatibility"] = level;
  }
  return ApiReply{JsonText(reply), {call.registry.ConfigRecord(call.subject, level, normalize)}};
}

bool HasConfig(const ApiCall& call) {
  return !call.registry.SettingOf(Setting::kLevel, call.subject).empty() ||
         !call.registry.SettingOf(Setting::kNormalize, call.subject).empty();
}

}  // namespace

ApiResult LookUpSchema(const ApiCall& call) {
  if (const auto subject = call.FindSubject(call.subject, call.Flag("deleted")); !subject.ok()) return subject.error();
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Candidate candidate, ParseCandidate(call, call.Flag("deleted")));
  ApiCall::NumberedVersion found = FindSame(call, candidate, /*with_deleted=*/false);
  if (found.version == nullptr && call.Flag("deleted")) found = FindSame(call, candidate, /*with_deleted=*/true);
  if (found.version == nullptr && !candidate.schema->description().text_with_maps.empty()) {
    // A serializer sends a descriptor, and people register the .proto file that it was compiled from.
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Candidate as_written, ParseCandidate(call, call.Flag("deleted"), /*with_maps=*/true));
    found = FindSame(call, as_written, call.Flag("deleted"));
  }
  if (found.version == nullptr) return kSchemaNotFound("the subject " + Quoted(call.subject) + " does not have this schema");
  return ApiReply{JsonText(call.VersionJson(found))};
}

ApiResult RegisterSchema(const ApiCall& call) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Candidate candidate, ParseCandidate(call, /*with_deleted=*/false));
  const int64_t id = IntegerOf(candidate.body, "id").value_or(0);
  const int64_t wanted_number = IntegerOf(candidate.body, "version").value_or(0);
  const bool imports = call.EffectiveSetting(Setting::kMode) == "IMPORT";
  const ApiCall::NumberedVersion same = FindSame(call, candidate, /*with_deleted=*/false);
  const bool is_as_asked = same.version != nullptr && (id <= 0 || id == same.version->id) &&
                           (!imports || wanted_number <= 0 || wanted_number == same.name.version);
  if (is_as_asked) return ApiReply{JsonText(WithWarnings(call.VersionJson(same), candidate))};

  if (client::Error error = CheckWritable(call); !error.ok()) return error;
  if (imports != (id > 0))
    return kNotPermitted(imports ? "in the mode IMPORT a request needs an \"id\"" : "an \"id\" needs the mode IMPORT");
  if (client::Error error = imports ? call.Need(Right::kAlter, "") : CheckNewVersion(call, candidate); !error.ok()) return error;
  if (call.registry.is_full()) return kNotPermitted("the registry is full; delete versions permanently");
  const client::Result<const Versions*> versions = call.FindSubject(call.subject, /*with_deleted=*/true);
  const int64_t next_number = versions.ok() ? int64_t{(*versions)->rbegin()->first} + 1 : 1;
  const int64_t number = wanted_number > 0 ? wanted_number : next_number;
  if (number > INT32_MAX || (!imports && number != next_number)) return kInvalidVersion("the version cannot be " + std::to_string(number));
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Version version, ChooseId(call, candidate, id));
  const SubjectVersion name{call.subject, static_cast<int32_t>(number)};
  if (const Version* taken = call.registry.Find(name.subject, name.version); taken != nullptr && taken->id != version.id) {
    return kNotPermitted("version " + std::to_string(number) + " of " + Quoted(call.subject) + " has another schema");
  }
  ApiReply reply{JsonText(WithWarnings(call.VersionJson({name, &version}), candidate)), {call.registry.VersionRecord(name, &version)}};
  // A record that could not be read back would leave its id free.
  if (reply.body.size() > kJsonTreeBytesMax - kSchemaBytesMax)
    return kSchemaTooLarge("as JSON, the schema and its references are too large");
  return reply;
}

ApiResult TestCompatibility(const ApiCall& call) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Candidate candidate,
                                  ParseCandidate(call, /*with_deleted=*/false, /*with_maps=*/false, /*with_drafts=*/true));
  CompatibilityCheck check(call, *candidate.schema);
  const bool is_registered = FindSame(call, candidate, /*with_deleted=*/false).version != nullptr;
  if (const std::string& flaw = candidate.schema->description().flaw; !is_registered && !flaw.empty()) return kInvalidSchema(flaw);
  if (!call.number.empty()) {
    const auto found = call.FindVersion(call.subject, call.number, /*with_deleted=*/false);
    // Anything may be the first version.
    if (!found.ok() && !(call.number == "latest" && found.error().reason() == kSubjectNotFound.reason)) return found.error();
    if (found.ok()) check.Against(found->name.version, *found->version);
  } else if (!is_registered) {
    check.AgainstSubject();
  }
  Json reply = {{"is_compatible", check.messages.empty()}};
  if (call.Flag("verbose")) reply["messages"] = check.messages;
  return ApiReply{JsonText(WithWarnings(reply, candidate))};
}

ApiResult DeleteSubject(const ApiCall& call) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Versions* versions, call.FindSubject(call.subject, /*with_deleted=*/true));
  const bool permanent = call.Flag("permanent");
  const bool is_live = call.FindSubject(call.subject, /*with_deleted=*/false).ok();
  if (client::Error error = CheckWritable(call); !error.ok()) return error;
  if (permanent && is_live) return kSubjectNotDeleted("delete the subject " + Quoted(call.subject) + " softly first");
  if (!permanent && !is_live)
    return kSubjectDeleted("the subject " + Quoted(call.subject) + " is already deleted; permanent=true removes it");
  if (client::Error error = CheckUnreferenced(call, {call.subject, 0}, permanent); !error.ok()) return error;
  ApiReply reply;
  reply.records.push_back(permanent ? call.registry.IdMaxRecord() : Registry::DeleteSubjectRecord(call.subject, versions->rbegin()->first));
  std::vector<int32_t> numbers;
  for (const auto& [number, version] : *versions) {
    if (version.deleted == permanent) numbers.push_back(number);
    if (permanent) reply.records.push_back(call.registry.VersionRecord({call.subject, number}, nullptr));
  }
  if (permanent && HasConfig(call)) reply.records.push_back(call.registry.ConfigRecord(call.subject, "", ""));
  if (permanent && !call.registry.SettingOf(Setting::kMode, call.subject).empty())
    reply.records.push_back(call.registry.ModeRecord(call.subject, ""));
  reply.body = JsonText(numbers);
  return reply;
}

ApiResult DeleteVersion(const ApiCall& call) {
  const bool permanent = call.Flag("permanent");
  const bool is_latest = call.number == "latest" || call.number == "-1";
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto found, call.FindVersion(call.subject, call.number, permanent || !is_latest));
  const std::string name = "version " + std::to_string(found.name.version) + " of " + Quoted(call.subject);
  if (client::Error error = CheckWritable(call); !error.ok()) return error;
  if (permanent && !found.version->deleted) return kVersionNotDeleted("delete " + name + " softly first");
  if (!permanent && found.version->deleted) return kVersionDeleted(name + " is already deleted; permanent=true removes it");
  if (client::Error error = CheckUnreferenced(call, found.name, permanent); !error.ok()) return error;
  Version deleted = *found.version;
  deleted.deleted = true;
  ApiReply reply{std::to_string(found.name.version), {call.registry.VersionRecord(found.name, permanent ? nullptr : &deleted)}};
  if (permanent) reply.records.push_back(call.registry.IdMaxRecord());
  return reply;
}

ApiResult ServeSetting(const ApiCall& call) {
  const Setting setting = call.request.path.front() == "config" ? Setting::kLevel : Setting::kMode;
  const bool reads = call.request.method == "GET";
  if (client::Error error = reads ? client::Error() : call.Need(Right::kAlter, call.subject); !error.ok()) return error;
  if (client::Error error = reads || setting == Setting::kMode ? client::Error() : CheckWritable(call); !error.ok()) return error;
  const bool of_mode = setting == Setting::kMode;
  if (call.request.method == "PUT") return of_mode ? PutMode(call) : PutConfig(call);
  const bool is_set = of_mode ? !call.registry.SettingOf(setting, call.subject).empty() : HasConfig(call);
  if (!call.subject.empty() && !is_set && !(reads && call.Flag("defaultToGlobal"))) {
    const ErrorKind& kind = !reads ? kSubjectNotFound : setting == Setting::kLevel ? kLevelNotSet : kModeNotSet;
    return kind("the subject " + Quoted(call.subject) + " has no setting of its own");
  }
  Json json = {{of_mode ? "mode" : "compatibilityLevel", call.EffectiveSetting(setting)}};
  if (const std::string_view normalize = call.EffectiveSetting(Setting::kNormalize); !of_mode && !normalize.empty())
    json["normalize"] = normalize == "true";
  ApiReply reply{JsonText(json)};
  if (!reads)
    reply.records.push_back(of_mode ? call.registry.ModeRecord(call.subject, "") : call.registry.ConfigRecord(call.subject, "", ""));
  return reply;
}

}  // namespace flotilla::schemas
