// `quota`: per-user quotas.
#include <array>
#include <memory>

#include "client/cli/commands.h"
#include "client/cli/pages.h"
#include "client/cli/security_calls.h"
#include "client/cli/table.h"
#include "client/text/text.h"

namespace flotilla::cli {
namespace {

struct QuotaFlag {
  const char* name;
  const char* help;
  int field;
  bool bytes;
};
constexpr std::array kQuotaFlags = {
    QuotaFlag{"--in", "Produce quota in bytes per second, such as 10MiB; default: unchanged", v1::Quota::kInBytesPerSecondFieldNumber,
              true},
    QuotaFlag{"--out", "Consume quota in bytes per second; default: unchanged", v1::Quota::kOutBytesPerSecondFieldNumber, true},
    QuotaFlag{"--calls", "Request quota in calls per second; default: unchanged", v1::Quota::kCallsPerSecondFieldNumber, false},
    QuotaFlag{"--connections", "Maximum connections with an open call; default: unchanged", v1::Quota::kConnectionsFieldNumber, false}};

struct QuotaOptions {
  std::string user;
  bool everybody = false;
  std::array<std::string, kQuotaFlags.size()> limits;
};

// Returns the limit as SetQuotaRequest encodes it. A typed 0 is refused: it reads as "nothing allowed", but would mean unlimited.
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
  return ReportChange(session, ChangeSecurity<v1::SetQuotaResponse>(session, request), "set");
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
  if (const client::Error error = CallAllPages(session, v1::ListQuotasRequest(), &all); !error.ok()) {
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

void AddQuotaCommands(Command app, Session& session) {
  const Command quota = app.AddCommand("quota", "Manage cluster-wide quotas per user").RequireSubcommand();
  auto options = std::make_shared<QuotaOptions>();
  const Command set = AddVerb(quota, "set", "Set a user's quotas; a limit can be 'unlimited', or 'default' to remove it", session,
                              [&session, options] { return SetQuota(session, *options); });
  set.AddOption("USER", options->user, "User name; default: none, required without --default");
  set.AddFlag("--default", options->everybody, "Set the default quota, which applies to each user without a limit of their own");
  for (size_t i = 0; i < kQuotaFlags.size(); ++i)
    set.AddOption(kQuotaFlags.at(i).name, options->limits.at(i), kQuotaFlags.at(i).help).ValueName("LIMIT");
  AddVerb(quota, "list", "List quotas", session, [&session] { return ListQuotas(session); });
}

}  // namespace flotilla::cli
