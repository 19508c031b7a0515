// `quota`: how much each user gets.
#include <CLI/CLI.hpp>
#include <array>

#include "client/cli/commands.h"
#include "client/cli/pages.h"
#include "client/cli/security_calls.h"
#include "client/cli/table.h"
#include "client/cli/text.h"

namespace flotilla::cli {
namespace {

struct QuotaFlag {
  const char* name;
  const char* help;
  int field;
  bool bytes;
};
constexpr std::array kQuotaFlags = {
    QuotaFlag{"--in", "Bytes a second that it writes, such as 10MiB", v1::Quota::kInBytesPerSecondFieldNumber, true},
    QuotaFlag{"--out", "Bytes a second that it reads", v1::Quota::kOutBytesPerSecondFieldNumber, true},
    QuotaFlag{"--calls", "Calls a second", v1::Quota::kCallsPerSecondFieldNumber, false},
    QuotaFlag{"--connections", "Connections on which a call is open", v1::Quota::kConnectionsFieldNumber, false}};

struct QuotaOptions {
  std::string user;
  bool everybody = false;
  std::array<std::string, kQuotaFlags.size()> limits;
};

// As SetQuotaRequest has it. A typed 0 is refused: it reads as "nothing", and would mean "everything".
std::optional<int64_t> ParseQuotaLimit(std::string_view text, bool bytes) {
  if (text == "unlimited") return 0;
  if (text == "default") return -1;
  if (text.ends_with("/s")) text.remove_suffix(2);
  if (!bytes && text.find_first_not_of("0123456789") != std::string_view::npos) return std::nullopt;
  const std::optional<int64_t> limit = ParseBytes(text);
  return limit > 0 ? limit : std::nullopt;
}

int SetQuota(Session& session, const QuotaOptions& options) {
  if (options.user.empty() != options.everybody) return session.FailUsage("name a user, or give --default");
  v1::SetQuotaRequest request;
  request.set_user(options.everybody ? "*" : options.user);
  for (size_t i = 0; i < kQuotaFlags.size(); ++i) {
    const QuotaFlag& flag = kQuotaFlags.at(i);
    const std::string& text = options.limits.at(i);
    if (text.empty()) continue;
    const std::optional<int64_t> limit = ParseQuotaLimit(text, flag.bytes);
    if (!limit) {
      return session.FailUsage(std::string(flag.name) + " is '" + Excerpt(text) + "'; use " +
                               (flag.bytes ? "a size such as 10MiB" : "a number from 1") + ", unlimited, or default");
    }
    v1::Quota::GetReflection()->SetInt64(request.mutable_quota(), v1::Quota::descriptor()->FindFieldByNumber(flag.field), *limit);
  }
  if (!request.has_quota()) return session.FailUsage("nothing to set; give --in, --out, --calls or --connections");
  return ReportChange(session, ChangeSecurity(session, "SetQuota", request), "set");
}

std::string QuotaText(const v1::Quota& quota, const QuotaFlag& flag) {
  const google::protobuf::FieldDescriptor* field = v1::Quota::descriptor()->FindFieldByNumber(flag.field);
  if (!v1::Quota::GetReflection()->HasField(quota, field)) return "";
  const int64_t limit = v1::Quota::GetReflection()->GetInt64(quota, field);
  if (limit == 0) return "unlimited";
  return flag.bytes ? ByteText(limit) : std::to_string(limit);
}

int ListQuotas(Session& session) {
  v1::ListQuotasResponse all;
  if (const client::Error error = CallAllPages(session, SecurityMethod("ListQuotas"), v1::ListQuotasRequest(), &all); !error.ok()) {
    return session.Fail(error);
  }
  if (session.json()) return session.PrintJson(all), kExitOk;
  Table table({"USER", "IN/S", "OUT/S", "CALLS/S", "CONNECTIONS"});
  for (const v1::UserQuota& quota : all.quotas()) {
    std::vector<std::string> row = {quota.user() == "*" ? "(default)" : quota.user()};
    for (const QuotaFlag& flag : kQuotaFlags) row.push_back(QuotaText(quota.quota(), flag));
    table.Add(std::move(row));
  }
  table.Print(session.out());
  return kExitOk;
}

}  // namespace

void AddQuotaCommands(CLI::App& app, Session& session) {
  CLI::App& quota = *app.add_subcommand("quota", "How much each user gets, at all nodes together")->require_subcommand(1);
  auto options = std::make_shared<QuotaOptions>();
  CLI::App& set = AddVerb(quota, "set", "Set limits; each may be 'unlimited', or 'default' to take it away", session,
                          [&session, options] { return SetQuota(session, *options); });
  set.add_option("USER", options->user, "The user");
  set.add_flag("--default", options->everybody, "For each user that has no such limit of its own");
  for (size_t i = 0; i < kQuotaFlags.size(); ++i)
    set.add_option(kQuotaFlags.at(i).name, options->limits.at(i), kQuotaFlags.at(i).help)->type_name("LIMIT");
  AddVerb(quota, "list", "The limits that are set", session, [&session] { return ListQuotas(session); });
}

}  // namespace flotilla::cli
