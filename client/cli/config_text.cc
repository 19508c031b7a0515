#include "client/cli/config_text.h"

#include "client/cli/admin_text.h"
#include "client/cli/exit_codes.h"
#include "client/cli/retention_preview.h"
#include "client/cli/retention_text.h"
#include "client/cli/table.h"
#include "client/text/text.h"

namespace flotilla::cli {
namespace {

// Says what a change of retention or cleanup does to the records, and asks where that is due. kExitOk: go on.
int ConfirmConfigChange(Session& session, v1::UpdateConfigRequest request, std::vector<std::string>* deletions) {
  const bool dry_run = request.validate_only();
  request.set_validate_only(true);
  v1::UpdateConfigResponse preview;
  if (const client::Error error = session.Call(request, &preview); !error.ok()) return session.Fail(error);
  *deletions = PreviewDeletions(session, request, preview);
  if (session.interrupted()) return kExitInterrupted;
  std::vector<std::string> sentences(preview.consequences().begin(), preview.consequences().end());
  sentences.insert(sentences.end(), deletions->begin(), deletions->end());

  // Starting or ending compaction always needs a confirmation. Lower retention needs one only where a person sees the question.
  const bool interactive = session.in_is_terminal() && session.err_is_terminal();
  const bool confirms = !dry_run && !session.options.yes && (!preview.consequences().empty() || (interactive && !deletions->empty()));
  std::string question;
  for (const std::string& sentence : sentences) {
    if (confirms && session.in_is_terminal()) question += sentence + "\n";
    else if (!session.json()) session.Say(sentence);
  }
  if (!confirms) return kExitOk;
  const std::string& topic = request.resource().topic().name();
  question += topic.empty() ? "changes which records these topics keep" : "changes which records topic " + topic + " keeps";
  return session.Confirm(question, topic.empty() ? "delete" : topic) ? kExitOk : kExitUsage;
}

client::Error ConflictingSetting(const std::string& name, const std::string& conflict) {
  return client::Error(client::ErrorCode::kInvalidArgument, "USAGE", client::Retry::kNever,
                       name + " is " + conflict + "; give only one of them");
}

}  // namespace

client::Error PutSettings(const std::vector<std::string>& settings, google::protobuf::Map<std::string, std::string>* out) {
  for (const std::string& setting : settings) {
    const size_t equals = setting.find('=');
    if (equals == std::string::npos || equals == 0) {
      return client::Error(client::ErrorCode::kInvalidArgument, "USAGE", client::Retry::kNever,
                           "'" + setting + "' is not a setting; write NAME=VALUE");
    }
    const std::string name = setting.substr(0, equals);
    const std::string text = setting.substr(equals + 1);
    const std::string value = name.starts_with("kafka.") ? text : PlainValue(name, text);  // Kafka's configs are stored as typed
    if (out->contains(name) && out->at(name) != value) return ConflictingSetting(name, "set to both " + out->at(name) + " and " + value);
    (*out)[name] = value;
  }
  return {};
}

void PrintConfig(Session& session, const google::protobuf::RepeatedPtrField<v1::ConfigEntry>& entries) {
  std::vector<std::string> header = {"CONFIG", "VALUE", "SOURCE"};
  if (session.wide()) header.insert(header.end(), {"DEFAULT", "RANGE", "MEANING"});
  Table table(header);
  for (const v1::ConfigEntry& entry : entries) {
    const std::string source = ShortName(v1::ConfigSource_Name(entry.source()), "CONFIG_SOURCE_");
    std::vector<std::string> row = {entry.name(), ReadableValue(entry.name(), entry.value()), source};
    if (entry.without_effect()) row = {entry.name(), Excerpt(entry.value()), source + " (without effect)"};
    if (session.wide()) row.insert(row.end(), {entry.default_value(), entry.range(), entry.documentation()});
    table.Add(std::move(row));
  }
  table.Print(session.out());
}

int AlterConfig(Session& session, const v1::ConfigResource& resource, const ConfigChange& change) {
  v1::UpdateConfigRequest request;
  *request.mutable_resource() = resource;
  if (client::Error error = PutSettings(change.set, request.mutable_set_values()); !error.ok()) return session.Fail(error);
  for (const std::string& name : change.unset) {
    if (request.set_values().contains(name)) return session.Fail(ConflictingSetting(name, "both set and unset"));
    request.add_unset_names(name);
  }
  if (request.set_values().empty() && request.unset_names().empty()) {
    return session.FailUsage("nothing to change; give --set NAME=VALUE or --unset NAME");
  }
  request.set_validate_only(change.dry_run);
  std::vector<std::string> deletions;
  const bool previewed = MayDeleteRecords(request);
  if (previewed) {
    if (const int code = ConfirmConfigChange(session, request, &deletions); code != kExitOk) return code;
  }
  v1::UpdateConfigResponse response;
  const client::Error error = session.Call(request, &response);
  if (!error.ok()) return session.Fail(error);
  for (const std::string& sentence : deletions) response.add_consequences(sentence);
  if (session.json()) return session.PrintJson(response), kExitOk;
  if (!previewed) {
    for (const std::string& sentence : response.consequences()) session.Say(sentence);
  }
  session.Say(change.dry_run ? "nothing was changed; these would be the settings" : "changed");
  PrintConfig(session, response.entries());
  return kExitOk;
}

}  // namespace flotilla::cli
