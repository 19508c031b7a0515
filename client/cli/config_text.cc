#include "client/cli/config_text.h"

#include <algorithm>

#include "client/cli/admin_text.h"
#include "client/cli/exit_codes.h"
#include "client/cli/retention_text.h"
#include "client/cli/table.h"

namespace flotilla::cli {
namespace {

constexpr const char* kUpdateConfig = "/flotilla.v1.AdminService/UpdateConfig";

bool TouchesCleanup(const v1::UpdateConfigRequest& request) {
  return request.set_values().contains("cleanup") || std::count(request.unset_names().begin(), request.unset_names().end(), "cleanup") != 0;
}

// Says what it does when a topic begins or ceases to keep keys, and asks. kExitOk: go on.
int AgreeToCleanup(Session& session, v1::UpdateConfigRequest request) {
  const bool dry_run = request.validate_only();
  request.set_validate_only(true);
  v1::UpdateConfigResponse response;
  if (const client::Error error = session.Call(kUpdateConfig, request, &response); !error.ok()) return session.Fail(error);
  if (!session.json()) {
    for (const std::string& sentence : response.consequences()) session.Say(sentence);
  }
  if (dry_run || response.consequences().empty()) return kExitOk;
  const std::string& topic = request.resource().topic().name();
  return session.Confirm("changes which records topic " + topic + " keeps", topic) ? kExitOk : kExitUsage;
}

}  // namespace

client::Error PutSettings(const std::vector<std::string>& settings, google::protobuf::Map<std::string, std::string>* out) {
  for (const std::string& setting : settings) {
    const size_t equals = setting.find('=');
    if (equals == std::string::npos || equals == 0) {
      return client::Error(client::ErrorCode::kInvalidArgument, "USAGE", client::Retry::kNever,
                           "'" + setting + "' is no setting; write NAME=VALUE");
    }
    const std::string name = setting.substr(0, equals);
    (*out)[name] = PlainValue(name, setting.substr(equals + 1));
  }
  return {};
}

void PrintConfig(Session& session, const google::protobuf::RepeatedPtrField<v1::ConfigEntry>& entries) {
  std::vector<std::string> header = {"CONFIG", "VALUE", "SOURCE"};
  if (session.wide()) header.insert(header.end(), {"DEFAULT", "RANGE", "MEANING"});
  Table table(header);
  for (const v1::ConfigEntry& entry : entries) {
    std::vector<std::string> row = {entry.name(), ReadableValue(entry.name(), entry.value()),
                                    ShortName(v1::ConfigSource_Name(entry.source()), "CONFIG_SOURCE_")};
    if (session.wide()) row.insert(row.end(), {entry.default_value(), entry.range(), entry.documentation()});
    table.Add(std::move(row));
  }
  table.Print(session.out());
}

int AlterConfig(Session& session, const v1::ConfigResource& resource, const ConfigChange& change) {
  v1::UpdateConfigRequest request;
  *request.mutable_resource() = resource;
  if (client::Error error = PutSettings(change.set, request.mutable_set_values()); !error.ok()) return session.Fail(error);
  for (const std::string& name : change.unset) request.add_unset_names(name);
  if (request.set_values().empty() && request.unset_names().empty()) {
    return session.FailUsage("nothing to change; give --set NAME=VALUE or --unset NAME");
  }
  request.set_validate_only(change.dry_run);
  if (const int code = TouchesCleanup(request) ? AgreeToCleanup(session, request) : kExitOk; code != kExitOk) return code;
  request.set_request_id(client::NewRequestId());
  v1::UpdateConfigResponse response;
  const client::Error error = session.Call(kUpdateConfig, request, &response);
  if (!error.ok()) return session.Fail(error);
  if (session.json()) return session.PrintJson(response), kExitOk;
  session.Say(change.dry_run ? "would be changed" : "changed");
  PrintConfig(session, response.entries());
  return kExitOk;
}

}  // namespace flotilla::cli
