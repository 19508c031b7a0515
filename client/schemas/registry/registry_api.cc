// The routes, and those that only read.
#include "client/schemas/registry/registry_api.h"

#include <algorithm>
#include <ranges>

#include "client/schemas/registry/api_call.h"
#include "client/text/topic_name.h"
#include "storage/base/text.h"

namespace flotilla::schemas {
namespace {

// The nodes' limit.
constexpr size_t kGrantNameBytesMax = 256;

// A JSON array with the items that `offset` and `limit` select.
class Page {
 public:
  explicit Page(const ApiCall& call)
      : skip_(ParseNumber<size_t>(call.Parameter("offset")).value_or(0)),
        left_(ParseNumber<size_t>(call.Parameter("limit")).value_or(SIZE_MAX)) {}

  // Call before each item. False: it is not on the page.
  bool Wants() {
    if (skip_ == 0) return left_ > 0 && json_.size() <= kResponseBytesMax;
    --skip_;
    return false;
  }
  void Add(const Json& item) {
    json_.append(json_.empty() ? "" : ",").append(JsonText(item));
    --left_;
  }
  void Offer(const Json& item) {
    if (Wants()) Add(item);
  }
  ApiResult Finish() const {
    if (json_.size() <= kResponseBytesMax) return ApiReply{"[" + json_ + "]"};
    return kBadRequest("the list is larger than " + cli::ByteText(kResponseBytesMax) + "; get it in pages, with offset and limit");
  }

 private:
  size_t skip_;
  size_t left_;
  std::string json_;
};

// ":.:" is the default context, and ":*:" stands for all.
std::string_view WithoutContext(std::string_view subject) {
  return subject.substr(subject.starts_with(":.:") || subject.starts_with(":*:") ? 3 : 0);
}

bool IsListed(const ApiCall& call, const Version& version) {
  return call.Flag("deletedOnly") ? version.deleted : !version.deleted || call.Flag("deleted");
}

bool IsListed(const ApiCall& call, const std::string& subject) {
  return subject.starts_with(WithoutContext(call.Parameter("subjectPrefix"))) && call.access.Allows(Right::kSee, subject);
}

ApiResult ListSubjects(const ApiCall& call) {
  Page page(call);
  for (const auto& [subject, versions] : call.registry.subjects()) {
    const bool is_live = call.FindSubject(subject, /*with_deleted=*/false).ok();
    if (IsListed(call, Version{.deleted = !is_live}) && IsListed(call, subject)) page.Offer(subject);
  }
  return page.Finish();
}

ApiResult ListVersions(const ApiCall& call) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Versions* versions, call.FindSubject(call.subject, IsListed(call, Version{.deleted = true})));
  Page page(call);
  for (const auto& [number, version] : *versions) {
    if (IsListed(call, version)) page.Offer(number);
  }
  return page.Finish();
}

ApiResult ListSchemas(const ApiCall& call) {
  Page page(call);
  for (const auto& [subject, versions] : call.registry.subjects()) {
    if (!IsListed(call, subject)) continue;
    std::vector<ApiCall::NumberedVersion> listed;
    for (const auto& [number, version] : versions) {
      if (IsListed(call, version)) listed.push_back({{subject, number}, &version});
    }
    for (size_t i = call.Flag("latestOnly") ? listed.size() - 1 : 0; i < listed.size(); ++i) {
      if (page.Wants()) page.Add(call.VersionJson(listed[i]));
    }
  }
  return page.Finish();
}

ApiResult GetVersion(const ApiCall& call) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto found, call.FindVersion(call.subject, call.number, call.Flag("deleted")));
  const std::string_view part = call.request.path.size() > 4 ? call.request.path[4] : std::string_view();
  if (part.empty()) return ApiReply{JsonText(call.VersionJson(found))};
  if (part == "schema") return ApiReply{std::string(TextOf(call.SchemaJson(*found.version->schema), "schema"))};
  std::set<int32_t> ids;
  for (const auto& referrer : ReferrersOf(call.registry, found.name, /*with_deleted=*/false)) {
    if (call.access.Allows(Right::kSee, referrer.name.subject)) ids.insert(referrer.version->id);
  }
  return ApiReply{JsonText(ids)};
}

// By id or by GUID. A user sees a schema through any of its subjects, also a deleted one.
ApiResult GetSchema(const ApiCall& call) {
  const auto& ids = call.registry.ids();
  const std::string guid = cli::LowerCase(call.number);
  const auto has_guid = [&guid](const auto& entry) { return entry.second.schema->guid == guid; };
  const auto derives_guid = [&guid](const auto& entry) { return std::ranges::count(entry.second.schema->derived_guids, guid) > 0; };
  const bool by_guid = call.request.path[1] == "guids";
  auto found = by_guid ? std::ranges::find_if(ids, has_guid) : ids.find(ParseNumber<int32_t>(call.number).value_or(0));
  if (by_guid && found == ids.end()) found = std::ranges::find_if(ids, derives_guid);
  if (found == ids.end()) return kSchemaNotFound("the registry has no schema with the id " + Quoted(call.number));
  const std::string_view part = call.request.path.size() > 3 ? call.request.path[3] : std::string_view();
  bool is_visible = false;
  std::set<std::string> subjects;
  Page page(call);
  for (const SubjectVersion& name : found->second.versions) {
    if (!call.access.Allows(Right::kSee, name.subject)) continue;
    is_visible = true;
    if (!IsListed(call, *call.registry.Find(name.subject, name.version))) continue;
    if (part == "versions") page.Offer({{"subject", name.subject}, {"version", name.version}});
    if (part == "subjects" && subjects.insert(name.subject).second) page.Offer(name.subject);
  }
  if (!is_visible)
    return kPermissionDenied("the user may not see any subject of the schema " + Quoted(call.number) +
                             "; that needs read on path:/schemas/SUBJECT, or on its topic");
  if (part == "ids") page.Offer({{"context", "."}, {"id", found->first}});
  if (!part.empty() && part != "schema") return page.Finish();
  const Json json = call.SchemaJson(*found->second.schema);
  return ApiReply{part.empty() ? JsonText(json) : std::string(TextOf(json, "schema"))};
}

ApiResult ListTypes(const ApiCall& /*call*/) { return ApiReply{R"(["JSON","PROTOBUF","AVRO"])"}; }
ApiResult ListContexts(const ApiCall& /*call*/) { return ApiReply{R"(["."])"}; }

struct Route {
  std::string_view methods;
  // S is the subject and N the number. A segment may list alternatives.
  std::string_view pattern;
  ApiResult (*handler)(const ApiCall&);
  // On the subject, if the path has one.
  Right right = Right::kSee;
};
constexpr Route kRoutes[] = {
    {"GET", "subjects", &ListSubjects},
    {"POST", "subjects/S", &LookUpSchema},
    {"DELETE", "subjects/S", &DeleteSubject, Right::kAlter},
    {"GET", "subjects/S/versions", &ListVersions},
    {"POST", "subjects/S/versions", &RegisterSchema, Right::kRegister},
    {"GET", "subjects/S/versions/N", &GetVersion},
    {"GET", "subjects/S/versions/N/schema|referencedby", &GetVersion},
    {"DELETE", "subjects/S/versions/N", &DeleteVersion, Right::kAlter},
    {"GET", "schemas", &ListSchemas},
    {"GET", "schemas/types", &ListTypes},
    {"GET", "schemas/ids|guids/N", &GetSchema},
    {"GET", "schemas/ids/N/schema|subjects|versions", &GetSchema},
    {"GET", "schemas/guids/N/ids", &GetSchema},
    {"POST", "compatibility/subjects/S/versions", &TestCompatibility},
    {"POST", "compatibility/subjects/S/versions/N", &TestCompatibility},
    {"GET|PUT|DELETE", "config|mode", &ServeSetting},
    {"GET", "config|mode/S", &ServeSetting},
    {"PUT|DELETE", "config|mode/S", &ServeSetting, Right::kAlter},
    {"GET", "contexts", &ListContexts},
};

bool IsAmong(std::string_view word, std::string_view alternatives) {
  return !word.contains('|') && ("|" + std::string(alternatives) + "|").find("|" + std::string(word) + "|") != std::string::npos;
}

bool MatchPath(std::string_view pattern, ApiCall& call) {
  const std::vector<std::string>& path = call.request.path;
  for (const std::string& segment : path) {
    if (pattern.empty()) return &segment == &path.back() && segment.empty();  // a slash at the end
    const std::string_view expected = pattern.substr(0, pattern.find('/'));
    pattern.remove_prefix(std::min(expected.size() + 1, pattern.size()));
    if (expected == "S") call.subject = WithoutContext(segment);
    else if (expected == "N") call.number = segment;
    else if (!IsAmong(segment, expected)) return false;
    if (segment.empty() || (expected == "S" && call.subject.empty())) return false;
  }
  return pattern.empty();
}

// Newer clients send parameters that we do not know, and reads ignore them. A deletion that did so could delete more than was meant.
client::Error CheckParameters(const ApiRequest& request) {
  for (const auto& [name, value] : request.parameters) {
    const bool is_flag = IsAmong(name, "deleted|deletedOnly|latestOnly|permanent|force|verbose|defaultToGlobal|normalize");
    if (is_flag && !IsAmong(cli::LowerCase(value), "true|false")) return kBadRequest(name + " is " + Quoted(value) + "; use true or false");
    if (IsAmong(name, "offset|limit") && !ParseNumber<int64_t>(value))
      return kBadRequest(name + " is " + Quoted(value) + "; use a whole number");
    if (request.method == "DELETE" && !IsAmong(name, "permanent|recursive"))
      return kBadRequest("a deletion does not take the parameter " + Quoted(name));
  }
  return {};
}

client::Error CheckSubjectName(const std::string& subject) {
  if (subject.starts_with(":."))
    return kInvalidSubject("the subject " + Quoted(subject) + " names a context; only the default one is supported");
  const auto is_control = [](char c) { return (c >= 0 && c < ' ') || c == '\x7f'; };
  if (subject.size() <= kSubjectBytesMax && IsUtf8(subject) && std::ranges::none_of(subject, is_control)) return {};
  return kInvalidSubject("the subject " + Quoted(subject) + " is invalid; use up to " + std::to_string(kSubjectBytesMax) +
                         " bytes of UTF-8 without control characters");
}

}  // namespace

bool Access::Allows(Right right, const std::string& subject) {
  if (allows_all) return true;
  const auto answer = answers.find({right, subject});
  if (answer == answers.end()) unanswered.emplace(right, subject);
  return answer != answers.end() && answer->second;
}

std::string_view TopicOfSubject(std::string_view subject) {
  if (!subject.ends_with("-value") && !subject.ends_with("-key")) return {};
  const std::string_view topic = subject.substr(0, subject.rfind('-'));
  return IsLegalTopicName(topic) ? topic : std::string_view();
}

std::string PathOfSubject(std::string_view subject) {
  std::string path = ("/schemas/" + std::string(subject)).substr(0, kGrantNameBytesMax);
  while (!IsUtf8(path)) path.pop_back();
  return path;
}

client::Error Denied(Right right, const std::string& subject) {
  if (subject.empty()) return kPermissionDenied("this needs the grant alter on the cluster");
  constexpr std::array<std::string_view, 3> kActions = {"read or write", "write", "alter"};
  const std::string_view topic = TopicOfSubject(subject);
  return kPermissionDenied("the subject " + Quoted(subject) + " needs the grant " + std::string(kActions[static_cast<size_t>(right)]) +
                           " on " + Quoted(topic.empty() ? "path:" + PathOfSubject(subject) : "topic:" + std::string(topic)));
}

bool IsRegistryPath(std::string_view first_segment) {
  // Confluent's serializers ask for associations first, and go on only after a 404 of the registry's form.
  return IsAmong(first_segment, "subjects|schemas|compatibility|config|mode|contexts|associations");
}

std::string_view ApiCall::Parameter(std::string_view name) const {
  const auto found = request.parameters.find(name);
  return found == request.parameters.end() ? std::string_view() : found->second;
}

client::Result<Json> ApiCall::Body() const {
  client::Result<Json> body = ParseJson(request.body);
  if (request.body.size() > kJsonTreeBytesMax) return kSchemaTooLarge("the body is larger than " + cli::ByteText(kJsonTreeBytesMax));
  if (!body.ok()) return body.error().Prefixed("the body");
  if (!body->is_object()) return kBadRequest("the body must be a JSON object");
  for (const char* name : {"metadata", "ruleSet", "alias", "compatibilityGroup", "compatibilityPolicy", "defaultMetadata",
                           "overrideMetadata", "defaultRuleSet", "overrideRuleSet"}) {
    const Json& member = MemberOf(*body, name);
    if (!std::ranges::all_of(member, &Json::empty)) return kNotPermitted("\"" + std::string(name) + "\" is not supported; leave it out");
  }
  return body;
}

client::Result<const Versions*> ApiCall::FindSubject(const std::string& name, bool with_deleted) const {
  const auto found = registry.subjects().find(name);
  const auto counts = [with_deleted](const auto& entry) { return with_deleted || !entry.second.deleted; };
  if (found != registry.subjects().end() && std::any_of(found->second.rbegin(), found->second.rend(), counts)) return &found->second;
  return kSubjectNotFound("the subject " + Quoted(name) + " does not exist");
}

client::Result<ApiCall::NumberedVersion> ApiCall::FindVersion(const std::string& name, std::string_view text, bool with_deleted) const {
  const int32_t wanted = text == "latest" ? -1 : ParseNumber<int32_t>(text).value_or(0);
  if (wanted == 0 || wanted < -1) return kInvalidVersion("the version is " + Quoted(text) + "; use a number from 1, or latest");
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Versions* versions, FindSubject(name, with_deleted));
  const auto counts = [with_deleted](const auto& entry) { return with_deleted || !entry.second.deleted; };
  const auto found = versions->find(wanted == -1 ? std::find_if(versions->rbegin(), versions->rend(), counts)->first : wanted);
  if (found != versions->end() && counts(*found)) return NumberedVersion{{name, found->first}, &found->second};
  return kVersionNotFound("the subject " + Quoted(name) + " has no version " + std::to_string(wanted));
}

std::string_view ApiCall::EffectiveSetting(Setting setting) const {
  const std::string_view global = registry.SettingOf(setting, "");
  const std::string_view own = registry.SettingOf(setting, subject);
  if (!own.empty() && global != "READONLY_OVERRIDE") return own;
  if (setting == Setting::kNormalize) return global;
  return !global.empty() ? global : setting == Setting::kLevel ? "BACKWARD" : "READWRITE";
}

Json ApiCall::SchemaJson(const StoredSchema& schema) const {
  Json json = SourceToJson(schema.source);
  json.update(schema.extras);
  json["guid"] = schema.guid;
  if (Parameter("format") != "serialized" || schema.source.format != Format::kProtobuf) return json;
  const client::Result<SchemaPointer> parsed = registry.Parse(schema);
  if (parsed.ok()) json["schema"] = (*parsed)->Serialized();
  return json;
}

Json ApiCall::VersionJson(const NumberedVersion& found) const {
  Json json = SchemaJson(*found.version->schema);
  json.update({{"subject", found.name.subject}, {"version", found.name.version}, {"id", found.version->id}});
  if (found.version->deleted) json["deleted"] = true;
  return json;
}

std::vector<ApiCall::NumberedVersion> ReferrersOf(const Registry& registry, const SubjectVersion& name, bool with_deleted) {
  const auto names_it = [&name](const Reference& one) {
    return (name.version == 0 || one.version == name.version) && one.subject == name.subject;
  };
  std::vector<ApiCall::NumberedVersion> referrers;
  for (const auto& [subject, versions] : registry.subjects()) {
    for (const auto& [number, version] : versions) {
      const bool refers = std::ranges::any_of(version.schema->source.references, names_it);
      if (refers && (with_deleted || !version.deleted)) referrers.push_back({{subject, number}, &version});
    }
  }
  return referrers;
}

client::Result<ApiReply> Answer(const Registry& registry, const ApiRequest& request, Access& access) {
  bool has_path = false;
  for (const Route& route : kRoutes) {
    ApiCall call{.registry = registry, .request = request, .access = access};
    if (!MatchPath(route.pattern, call)) continue;
    has_path = true;
    if (!IsAmong(request.method, route.methods)) continue;
    client::Error error = CheckSubjectName(call.subject);
    if (error.ok()) error = CheckParameters(request);
    if (error.ok() && !call.subject.empty()) error = call.Need(route.right, call.subject);
    return error.ok() ? route.handler(call) : error;
  }
  const std::string path = Quoted("/" + cli::JoinText(request.path, "/"));
  if (has_path) return kMethodNotAllowed(path + " does not take " + Quoted(request.method));
  return kRouteNotFound("the registry has no route " + path + "; write a slash in a subject as %2F");
}

}  // namespace flotilla::schemas
