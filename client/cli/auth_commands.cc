// `auth`: enables and configures access control. `audit`: prints the audit log.

#include <memory>

#include "client/cli/commands.h"
#include "client/cli/security_calls.h"
#include "client/cli/table.h"
#include "client/text/text.h"

namespace flotilla::cli {
namespace {

// `topic describe` omits the usage rather than wait long for it.
constexpr Duration kTopicUsageTimeout = std::chrono::seconds(5);

struct AuthOptions {
  bool trial = false;
  bool force = false;
  std::string token_lifetime;
  std::string audit_retention;
  std::vector<std::string> certificate_rules;
  std::string since = "-1d";
};

int ShowAuth(Session& session) {
  v1::GetAuthResponse auth;
  if (const client::Error error = session.Call(v1::GetAuthRequest(), &auth); !error.ok()) return session.Fail(error);
  if (session.json()) return session.PrintJson(auth), kExitOk;
  const v1::AuthSettings& settings = auth.settings();
  Table table({"FIELD", "VALUE"});
  table.Add({"mode", settings.mode() == v1::AUTH_MODE_ON ? "on" : settings.mode() == v1::AUTH_MODE_TRIAL ? "trial" : "off"});
  table.Add({"administrators", JoinText(auth.administrators())});
  table.Add({"token-lifetime", SpanText(settings.token_lifetime_ms())});
  table.Add({"audit-retention", SpanText(settings.audit_retention_ms())});
  for (const std::string& rule : settings.certificate_rules()) table.Add({"certificate-rule", Excerpt(rule, rule.size())});
  for (const v1::IdentityProvider& provider : auth.providers()) table.Add({"provider", provider.name()});
  table.Print(session.out());
  return kExitOk;
}

int SetAuthMode(Session& session, v1::AuthMode mode) {
  v1::GetAuthResponse before;
  if (const client::Error error = session.Call(v1::GetAuthRequest(), &before); !error.ok()) return session.Fail(error);
  const bool opens = before.settings().mode() == v1::AUTH_MODE_ON && mode != v1::AUTH_MODE_ON;
  if (opens && !session.Confirm("After this, whoever can connect may do everything.", "everything")) return kExitUsage;
  v1::UpdateAuthRequest request;
  request.mutable_settings()->set_mode(mode);
  if (const client::Error error = ChangeSecurity<v1::UpdateAuthResponse>(session, request); !error.ok()) return session.Fail(error);
  if (mode == v1::AUTH_MODE_TRIAL) session.Say("nothing is refused yet; flotilla audit shows what would be");
  return ShowAuth(session);
}

int SetAuth(Session& session, const AuthOptions& options) {
  v1::UpdateAuthRequest request;
  v1::AuthSettings& settings = *request.mutable_settings();
  for (const auto& [text, set] : {std::pair(options.token_lifetime, &v1::AuthSettings::set_token_lifetime_ms),
                                  std::pair(options.audit_retention, &v1::AuthSettings::set_audit_retention_ms)}) {
    const int64_t ms = ParseDuration(text).value_or(Duration()) / std::chrono::milliseconds(1);
    if (!text.empty() && ms <= 0) return session.FailUsage("'" + Excerpt(text) + "' is not a duration; use 30m, 12h or 90d");
    (settings.*set)(ms);
  }
  for (const std::string& rule : options.certificate_rules) settings.add_certificate_rules(rule);
  if (settings.ByteSizeLong() == 0)
    return session.FailUsage("nothing to change; give --token-lifetime, --audit-retention or --certificate-rule");
  request.set_force(options.force);
  return ReportChange(session, ChangeSecurity<v1::UpdateAuthResponse>(session, request), "changed");
}

int WhoAmI(Session& session) {
  v1::GetIdentityResponse identity;
  const client::Error error = session.Call(v1::GetIdentityRequest(), &identity);
  if (!error.ok()) return session.Fail(error);
  if (session.json()) session.PrintJson(identity);
  else session.out() << identity.user() << "\n";
  return kExitOk;
}

std::string AuditKindText(v1::AuditKind kind) {
  switch (kind) {
    case v1::AUDIT_KIND_CHANGE: return "change";
    case v1::AUDIT_KIND_REFUSED: return "refused";
    case v1::AUDIT_KIND_WOULD_REFUSE: return "would-refuse";
    case v1::AUDIT_KIND_LOST: return "lost";
    default: return "";
  }
}

int ShowAudit(Session& session, const std::string& since) {
  const int64_t now_ms = SystemClock().WallMillis();
  std::optional<int64_t> since_ms = ParseTime(since, now_ms);
  if (!since_ms) since_ms = ParseTime("-" + since, now_ms);
  if (!since_ms) return session.FailUsage(WrongTime(since));
  v1::ListAuditEventsRequest request;
  request.set_since_ms(*since_ms);
  request.set_page_size(1000);
  Table table({"TIME", "KIND", "USER", "FROM", "CALL", "OUTCOME", "COUNT", "DETAIL"});
  do {
    if (session.ShouldEnd()) return kExitInterrupted;
    v1::ListAuditEventsResponse page;
    if (const client::Error error = session.Call(request, &page); !error.ok()) return session.Fail(error);
    for (const v1::AuditEvent& event : page.events()) {
      if (session.json()) {
        session.out() << ToJson(event, false) << "\n";
        continue;
      }
      table.Add({TimeText(event.time_ms()), AuditKindText(event.kind()), event.user(), event.address(),
                 event.call().substr(event.call().find('/') + 1), event.outcome(), std::to_string(event.count()),
                 Excerpt(event.detail(), session.wide() ? event.detail().size() : 100)});
    }
    request.set_page_token(page.next_page_token());
  } while (!request.page_token().empty());
  if (!session.json()) table.Print(session.out());
  return kExitOk;
}

}  // namespace

v1::GetTopicUsageResponse GetTopicUsage(Session& session, const std::string& topic) {
  v1::GetTopicUsageRequest request;
  request.mutable_topic()->set_name(topic);
  v1::GetTopicUsageResponse usage;
  const client::Error error = session.Call(request, &usage, {.timeout = kTopicUsageTimeout});
  if (!error.ok() && error.retry() != client::Retry::kNever) session.Say("the topic's usage is unavailable: " + error.ToString());
  return usage;
}

void PrintTopicUsage(Session& session, const v1::GetTopicUsageResponse& usage) {
  if (usage.recorded_since_ms() == 0) return;
  session.out() << "\n"
                << (usage.usages().empty() ? "Not used" : "Used") << " in the last 30 days, as recorded since "
                << TimeText(usage.recorded_since_ms()) << "\n";
  Table table({"USER", "FROM", "READ", "WRITTEN", "LAST", "GROUP"});
  for (const v1::TopicUsage& row : usage.usages()) {
    table.Add({row.user(), row.address(), ByteText(row.read_size_bytes()), ByteText(row.written_size_bytes()), TimeText(row.last_time_ms()),
               Excerpt(row.group())});
  }
  if (!usage.usages().empty()) table.Print(session.out());
}

bool TopicsMayBeHidden(Session& session) {
  v1::GetIdentityResponse identity;
  const client::Error error = session.Call(v1::GetIdentityRequest(), &identity);
  if (!error.ok() || identity.mode() != v1::AUTH_MODE_ON) return false;
  v1::CheckAccessRequest request;
  request.set_user(identity.user());
  request.mutable_wanted()->set_action(v1::ACTION_DESCRIBE);
  request.mutable_wanted()->set_kind(v1::RESOURCE_KIND_TOPIC);
  request.mutable_wanted()->set_prefix(true);
  v1::CheckAccessResponse access;
  return !session.Call(request, &access).ok() || !access.allowed();
}

void AddAuthCommands(Command app, Session& session) {
  const Command auth = app.AddCommand("auth", "Enable, disable and configure authentication and authorization").RequireSubcommand();
  auto options = std::make_shared<AuthOptions>();
  const Command enable =
      AddVerb(auth, "enable", "Enforce authentication and ACLs; run it as an administrator", session,
              [&session, options] { return SetAuthMode(session, options->trial ? v1::AUTH_MODE_TRIAL : v1::AUTH_MODE_ON); });
  enable.AddFlag("--trial", options->trial, "Deny nothing, but record in the audit log what would be denied");
  AddVerb(auth, "disable", "Stop enforcing ACLs: every client that can connect may do everything", session,
          [&session] { return SetAuthMode(session, v1::AUTH_MODE_OFF); });
  AddVerb(auth, "status", "Show the auth mode, the administrators and the auth settings", session,
          [&session] { return ShowAuth(session); });
  AddVerb(auth, "whoami", "Print the user that you are authenticated as", session, [&session] { return WhoAmI(session); });
  const Command set = AddVerb(auth, "set", "Change auth settings", session, [&session, options] { return SetAuth(session, *options); });
  set.AddOption("--token-lifetime", options->token_lifetime, "How long a login token is valid; default: unchanged").ValueName("TIME");
  set.AddOption("--audit-retention", options->audit_retention, "Retention of the audit log; default: unchanged").ValueName("TIME");
  set.AddOption("--certificate-rule", options->certificate_rules,
                "Maps certificates to user names: 'cn:*', 'dns:*.example.org'; replaces all rules; default: unchanged")
      .ValueName("RULE")
      .RepeatableWithOneArgument();
  set.AddFlag("--force", options->force, "Apply the rules even if they no longer map your own certificate to your user");
  AddProviderCommands(auth, session);

  const Command audit = AddVerb(app, "audit", "Show the audit log: changes and denied requests", session,
                                [&session, options] { return ShowAudit(session, options->since); });
  audit.AddOption("--since", options->since, "Show events since this time or for this duration: 2026-11-23, 2h; default: 1d")
      .ValueName("TIME");
}

}  // namespace flotilla::cli
