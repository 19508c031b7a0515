// `schema`: the subjects of a schema registry.
#include <memory>

#include "client/cli/commands.h"
#include "client/cli/schema_options.h"
#include "client/cli/security_calls.h"
#include "client/cli/table.h"
#include "client/schemas/protobuf/protobuf_schema.h"
#include "client/text/json_text.h"

namespace flotilla::cli {
namespace {

using schemas::Json;

struct SchemaArguments {
  RegistryOptions registry;
  std::string subject;
  std::string file;
  std::string type;
  std::vector<std::string> references;
  std::string version;
  std::optional<int32_t> id;
  std::string compatibility;
  bool deleted = false;
  bool permanent = false;
};

// One run of a verb. It prints its result.
struct SchemaCommand {
  client::Result<Json> Call(const schemas::ApiRequest& request) const { return schemas::CallForJson(registry, request); }
  std::string version() const { return arguments.version.empty() ? "latest" : arguments.version; }

  void Print(const Json& json, const std::string& text) const {
    session.out() << (session.json() ? EscapeLineSeparators(schemas::JsonText(json)) : text) << '\n';
  }

  static std::string Shown(const Json& json) {
    const std::string text = json.is_string() ? json.get<std::string>() : schemas::JsonText(json);
    return Excerpt(text, text.size());
  }

  // One request for each row, because a list of whole schemas may exceed what a registry sends.
  client::Error List() const {
    const std::string deleted = arguments.deleted ? "true" : "false";
    const bool of_subject = !arguments.subject.empty();
    const auto path =
        of_subject ? std::vector<std::string>{"subjects", arguments.subject, "versions"} : std::vector<std::string>{"subjects"};
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Json names, Call({.path = path, .parameters = {{"deleted", deleted}}}));
    Json rows = Json::array();
    Table table({"VERSION", "ID", "TYPE", "DELETED", "SUBJECT"});
    for (const Json& name : names) {
      const std::string subject = of_subject ? arguments.subject : std::string(schemas::TextOf(name));
      const auto found =
          Call({.path = {"subjects", subject, "versions", of_subject ? Shown(name) : "latest"}, .parameters = {{"deleted", deleted}}});
      if (found.error().code() == client::ErrorCode::kNotFound) continue;  // deleted meanwhile
      if (!found.ok()) return found.error();
      const std::string_view type = schemas::TextOf(*found, "schemaType");
      const Json& row = rows.emplace_back(Json{{"subject", subject},
                                               {"version", schemas::MemberOf(*found, "version")},
                                               {"id", schemas::MemberOf(*found, "id")},
                                               {"type", type.empty() ? "AVRO" : type},
                                               {"deleted", schemas::MemberOf(*found, "deleted") == true}});
      table.Add({Shown(row["version"]), Shown(row["id"]), Shown(row["type"]), row["deleted"] == true ? "yes" : "no", Shown(subject)});
    }
    if (session.json()) Print({{"schemas", rows}}, "");
    else table.Print(session.out());
    return {};
  }

  client::Error Get() const {
    if (arguments.subject.empty() != arguments.id.has_value()) return schemas::kBadRequest("name a subject or give --id, but not both");
    const auto path = arguments.id ? std::vector<std::string>{"schemas", "ids", std::to_string(*arguments.id)}
                                   : std::vector<std::string>{"subjects", arguments.subject, "versions", version()};
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Json found,
                                    Call({.path = path, .parameters = {{"deleted", arguments.deleted ? "true" : "false"}}}));
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const schemas::Source source, schemas::SourceFromJson(found));
    for (const schemas::Reference& one : source.references) {
      if (!session.json()) session.Say("reference: " + Shown(one.name) + "=" + Shown(one.subject) + ":" + std::to_string(one.version));
    }
    Print(found, source.text.substr(0, source.text.find_last_not_of('\n') + 1));
    return {};
  }

  static std::string BodyOf(const schemas::Source& source) {
    Json body = schemas::SourceToJson(source);
    body["schemaType"] = schemas::FormatName(source.format);
    return schemas::JsonText(body);
  }

  static std::vector<std::string> MessagesOf(const Json& reply) {
    std::vector<std::string> lines;
    for (const Json& message : schemas::ArrayOf(reply, "messages")) lines.push_back(Shown(message));
    return lines;
  }

  void Warn(const Json& reply) const {
    for (const Json& warning : schemas::ArrayOf(reply, "warnings")) session.Prompt("warning: " + Shown(warning));
  }

  // Returns the schema's version and id.
  client::Result<Json> AddToSubject(const std::string& subject, const std::string& body) const {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(Json reply, Call({.method = "POST", .path = {"subjects", subject, "versions"}, .body = body}));
    Warn(reply);
    // Other registries return only the id.
    return reply.contains("version") ? reply : Call({.method = "POST", .path = {"subjects", subject}, .body = body});
  }

  struct Imports {
    std::map<std::string, schemas::Reference> references;  // by name; the version is 0 while the file's own imports are being added
    Json drafts = Json::object();                          // the bodies of those that are not registered, by subject
  };

  // As Confluent's serializers do, it keeps each imported file in a subject with the import's name.
  client::Error AddImports(const std::string& path, bool registers, Imports& imports, schemas::Source& source) const {
    for (const std::string& name : schemas::ProtobufImports(source.text)) {
      if (std::ranges::count(source.references, name, &schemas::Reference::name) > 0) continue;
      const auto [known, is_new] = imports.references.try_emplace(name, schemas::Reference{.name = name, .subject = name});
      const std::string where = "the import " + schemas::Quoted(name);
      if (!is_new && known->second.version == 0) return schemas::kInvalidSchema(where + " is part of a cycle");
      if (is_new) {
        const std::string file = PathOfImport(path, name);
        client::Result<schemas::Source> imported = ReadSchemaFile(session, file, "protobuf");
        if (!imported.ok())
          return schemas::kInvalidSchema(where + " needs a file or --reference: " + std::string(imported.error().message()));
        if (client::Error error = AddImports(file, registers, imports, *imported); !error.ok()) return error;
        const std::string body = BodyOf(*imported);
        const auto found = registers ? AddToSubject(name, body) : Call({.method = "POST", .path = {"subjects", name}, .body = body});
        // The registry cannot look up a file that imports a draft.
        const bool is_draft =
            !registers && !found.ok() && (found.error().code() == client::ErrorCode::kNotFound || !imports.drafts.empty());
        if (!found.ok() && !is_draft) return found.error().Prefixed(where);
        if (is_draft) imports.drafts[name] = schemas::SourceToJson(*imported);
        known->second.version =
            is_draft ? schemas::kDraftVersion : static_cast<int32_t>(schemas::IntegerOf(*found, "version").value_or(-1));
        if (registers) session.Say(where + " is version " + std::to_string(known->second.version) + " of the subject with its name");
      }
      source.references.push_back(known->second);
    }
    return {};
  }

  client::Result<schemas::Source> ReadSource() const {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(schemas::Source source, ReadSchemaFile(session, arguments.file, arguments.type));
    for (const std::string& text : arguments.references) {
      const size_t equals = text.find('=');
      const size_t colon = text.rfind(':');
      const std::optional<int32_t> number =
          colon != std::string::npos && colon > equals ? ParseNumber<int32_t>(text.substr(colon + 1)) : std::nullopt;
      if (equals == std::string::npos)
        return schemas::kBadRequest("--reference is " + schemas::Quoted(text) + "; write NAME=SUBJECT:VERSION");
      const std::string subject = text.substr(equals + 1, number ? colon - equals - 1 : std::string::npos);
      source.references.push_back({.name = text.substr(0, equals), .subject = subject, .version = number.value_or(-1)});
    }
    return source;
  }

  // Adds the references to the imports of a .proto file, and returns the drafts among them.
  client::Result<Json> ResolveImports(bool registers, schemas::Source& source) const {
    Imports imports;
    for (const schemas::Reference& reference : source.references) imports.references.emplace(reference.name, reference);
    if (source.format != schemas::Format::kProtobuf) return imports.drafts;
    if (client::Error error = AddImports(arguments.file, registers, imports, source); !error.ok()) return error;
    return imports.drafts;
  }

  // The reply of the first compatibility check that fails: of each new import with its subject, and then of the schema.
  client::Result<Json> CheckWithDrafts(const schemas::Source& source, const Json& drafts) const {
    const auto check = [&](std::vector<std::string> path, Json body) {
      if (!drafts.empty()) body["drafts"] = drafts;
      path.insert(path.begin(), {"compatibility", "subjects"});
      return Call({.method = "POST", .path = path, .parameters = {{"verbose", "true"}}, .body = schemas::JsonText(body)});
    };
    for (const auto& [name, draft] : drafts.items()) {
      FLOTILLA_ASSIGN_OR_RETURN_ERROR(Json reply, check({name, "versions"}, draft));
      for (Json& message : reply["messages"]) message = "the import " + schemas::Quoted(name) + ": " + Shown(message);
      if (schemas::MemberOf(reply, "is_compatible") != true) return reply;
    }
    std::vector<std::string> path = {arguments.subject, "versions"};
    if (!arguments.version.empty()) path.push_back(arguments.version);
    return check(path, *schemas::ParseJson(BodyOf(source)));
  }

  client::Error Register() const {
    if (TrimSpace(arguments.subject) != arguments.subject)
      return schemas::kInvalidSubject("the subject " + schemas::Quoted(arguments.subject) + " begins or ends with a space");
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(schemas::Source source, ReadSource());
    schemas::Source checked = source;
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Json drafts, ResolveImports(/*registers=*/false, checked));
    // A schema that would be refused must not leave its imports behind. Other registries know no drafts, and give no verdict.
    const client::Result<Json> verdict = drafts.empty() ? Json() : CheckWithDrafts(checked, drafts);
    if (verdict.ok() && schemas::MemberOf(*verdict, "is_compatible") == false) {
      return schemas::kIncompatibleSchema("nothing was registered: " + JoinText(MessagesOf(*verdict), "; "));
    }
    if (client::Error error = ResolveImports(/*registers=*/true, source).error(); !error.ok()) return error;
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Json reply, AddToSubject(arguments.subject, BodyOf(source)));
    const Json result = {
        {"subject", arguments.subject}, {"version", schemas::MemberOf(reply, "version")}, {"id", schemas::MemberOf(reply, "id")}};
    Print(result, "version " + Shown(result["version"]) + " of " + Shown(arguments.subject) + " has the id " + Shown(result["id"]));
    return {};
  }

  client::Error Check() const {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(schemas::Source source, ReadSource());
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Json drafts, ResolveImports(/*registers=*/false, source));
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Json reply, CheckWithDrafts(source, drafts));
    Warn(reply);
    const bool compatible = schemas::MemberOf(reply, "is_compatible") == true;
    const bool is_first =
        compatible && Call({.path = {"subjects", arguments.subject, "versions"}}).error().code() == client::ErrorCode::kNotFound;
    Print({{"compatible", compatible}, {"first_version", is_first}, {"problems", schemas::ArrayOf(reply, "messages")}},
          !compatible ? JoinText(MessagesOf(reply), "\n")
          : is_first  ? "valid; the subject has no version to compare it with"
                      : "compatible");
    return compatible ? client::Error()
                      : schemas::kIncompatibleSchema("the schema is incompatible with " + schemas::Quoted(arguments.subject));
  }

  client::Error Config() const {
    schemas::ApiRequest request{.path = {"config"}, .parameters = {{"defaultToGlobal", "true"}}};
    if (!arguments.subject.empty()) request.path.push_back(arguments.subject);
    if (!arguments.compatibility.empty()) {
      std::string level = arguments.compatibility;
      for (char& c : level) c = c == '-' ? '_' : static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
      const bool resets = level == "DEFAULT";
      client::Error error =
          Call({.method = resets ? "DELETE" : "PUT", .path = request.path, .body = schemas::JsonText({{"compatibility", level}})}).error();
      const bool was_default = resets && error.code() == client::ErrorCode::kNotFound;
      if (!error.ok() && !was_default) return error;
    }
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Json reply, Call(request));
    const Json& level = schemas::MemberOf(reply, "compatibilityLevel");
    Print({{"compatibility", level}}, Shown(level));
    return {};
  }

  client::Error Delete() const {
    schemas::ApiRequest request{.method = "DELETE", .path = {"subjects", arguments.subject}};
    if (!arguments.version.empty()) request.path.insert(request.path.end(), {"versions", arguments.version});
    client::Result<Json> deleted = Call(request);
    const std::string_view reason = deleted.error().reason();
    const bool is_soft_deleted = deleted.ok() || reason == schemas::kSubjectDeleted.reason || reason == schemas::kVersionDeleted.reason;
    if (arguments.permanent && is_soft_deleted) {
      if (deleted.ok() && !arguments.version.empty()) request.path.back() = Shown(*deleted);  // "latest" has changed its meaning
      request.parameters = {{"permanent", "true"}};
      deleted = Call(request);
    }
    if (!deleted.ok()) return deleted.error();
    const Json versions = deleted->is_array() ? *deleted : Json::array({*deleted});
    Print({{"subject", arguments.subject}, {"versions", versions}, {"permanent", arguments.permanent}},
          "deleted " + CountText(std::ssize(versions), "version") + " of " + Shown(arguments.subject) +
              (arguments.permanent ? " permanently" : ""));
    return {};
  }

  Session& session;
  const SchemaArguments& arguments;
  const schemas::Endpoint& registry;
};

using SchemaVerb = client::Error (SchemaCommand::*)() const;

int RunSchemaVerb(Session& session, const SchemaArguments& arguments, SchemaVerb verb) {
  const client::Result<schemas::Endpoint> registry =
      OpenRegistry(session, arguments.registry, /*may_create=*/verb == &SchemaCommand::Register || !arguments.compatibility.empty());
  if (!registry.ok()) return session.Fail(registry.error());
  if (arguments.permanent && !session.Confirm("This removes the schemas, so their records can never be decoded again.", arguments.subject))
    return kExitUsage;
  const client::Error error = (SchemaCommand{.session = session, .arguments = arguments, .registry = *registry}.*verb)();
  return error.ok() ? kExitOk : session.Fail(error);
}

}  // namespace

void AddSchemaCommands(Command app, Session& session) {
  const Command schema = app.AddCommand("schema", "Manage the subjects of a schema registry").RequireSubcommand();
  auto arguments = std::make_shared<SchemaArguments>();
  std::vector<Command> verbs;
  const auto add = [&](const std::string& name, const std::string& help, SchemaVerb verb) {
    return verbs.emplace_back(
        AddVerb(schema, name, help, session, [&session, arguments, verb] { return RunSchemaVerb(session, *arguments, verb); }));
  };
  const Command list = add("list", "List the subjects with their latest version, or the versions of one", &SchemaCommand::List);
  list.AddOption("SUBJECT", arguments->subject, "Subject name; default: all subjects");
  const Command get = add("get", "Print a schema", &SchemaCommand::Get);
  get.AddOption("SUBJECT", arguments->subject, "Subject name; default: none, required without --id");
  get.AddOption("--version", arguments->version, "The version; default: the latest");
  get.AddOption("--id", arguments->id, "The schema id, instead of a subject; default: none").Excludes("--version");
  for (const Command& verb : {list, get}) verb.AddFlag("--deleted", arguments->deleted, "Include soft-deleted versions");

  const Command add_version = add("register", "Add a schema to a subject, unless the subject has it", &SchemaCommand::Register);
  const Command check = add("check", "Check that a schema is compatible with a subject; exit with 5 if it is not", &SchemaCommand::Check);
  for (const Command& verb : {add_version, check}) {
    verb.AddOption("SUBJECT", arguments->subject, "Subject name, such as orders-value").Required();
    verb.AddOption("FILE", arguments->file, "The schema, with - for standard input").Required();
    verb.AddOption("--type", arguments->type, "avro, protobuf or json; default: by the ending .avsc, .proto or .json");
    verb.AddOption("--reference", arguments->references,
                   "A schema that this one uses, as NAME=SUBJECT[:VERSION]; repeatable; default: the files that a .proto file imports")
        .RepeatableWithOneArgument();
  }
  check.AddOption("--version", arguments->version, "Compare only with this version; default: as the compatibility level says");

  const Command config = add("config", "Print or set the compatibility level", &SchemaCommand::Config);
  config.AddOption("SUBJECT", arguments->subject, "Subject name; default: the global level");
  config.AddOption("--compatibility", arguments->compatibility,
                   "backward, forward or full, also with -transitive; none; or default; default: unchanged");
  const Command remove = add("delete", "Delete a subject or one version; their ids still decode records", &SchemaCommand::Delete);
  remove.AddOption("SUBJECT", arguments->subject, "Subject name").Required();
  remove.AddOption("--version", arguments->version, "Only this version; default: all");
  remove.AddFlag("--permanent", arguments->permanent, "Also remove the schemas, so that their records cannot be decoded");
  for (const Command& verb : verbs) AddRegistryOptions(verb, arguments->registry);
}

}  // namespace flotilla::cli
