#include "client/cli/program.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <cstdlib>
#include <iostream>
#include <sstream>
#include <string_view>

#include "client/cli/commands.h"
#include "client/cli/exit_codes.h"
#include "client/cli/option_rules.h"
#include "client/cli/profiles.h"
#include "client/cli/text.h"
#include "client/cli/usage_errors.h"

namespace flotilla::cli {
namespace {

using AddCommands = void (*)(CLI::App&, Session&);
// In the order in which help shows them.
constexpr AddCommands kCommands[] = {AddClusterCommands, AddNodeCommands,   AddTopicCommands, AddPartitionCommands, AddGroupCommands,
                                     AddProduceCommand,  AddConsumeCommand, AddKeyCommands,   AddLockCommands,      AddKvCommands,
                                     AddPerfCommands,    AddCallCommand,    AddCertCommands,  AddProfileCommands,   AddUserCommands,
                                     AddAclCommands,     AddAuthCommands,   AddQuotaCommands, AddCompletionCommand, AddVersionCommand};

void AddGlobalOptions(CLI::App& app, GlobalOptions& options) {
  app.add_option("-b,--brokers", options.brokers, "Brokers to start from, HOST[:PORT],...; one that is dead does no harm")
      ->delimiter(',')
      ->envname("FLOTILLA_BROKERS")
      ->type_name("LIST")
      ->allow_extra_args(false)
      ->multi_option_policy(CLI::MultiOptionPolicy::TakeAll);
  app.add_option("-o,--output", options.output, "How to print: table, wide or json")
      ->transform(OneOf({{.name = "table", .value = static_cast<int>(OutputFormat::kTable)},
                         {.name = "wide", .value = static_cast<int>(OutputFormat::kWide)},
                         {.name = "json", .value = static_cast<int>(OutputFormat::kJson)}}))
      ->type_name("FORMAT");
  app.add_option("--timeout", options.timeout, "How long to wait for an answer, such as 500ms, 10s, 2m")
      ->type_name("TIME")
      ->check([](const std::string& text) {
        const auto time = ParseDuration(text);
        return time && *time > Duration::zero() ? std::string() : "'" + text + "' is no time; use 500ms, 10s or 2m";
      });
  app.add_option("--ca", options.tls.ca_file, "Speak TLS: the certificate of the authority that signed the brokers'")
      ->envname("FLOTILLA_CA")
      ->type_name("FILE");
  app.add_option("--cert", options.tls.cert_file, "Our certificate, for clusters that ask clients for one")
      ->envname("FLOTILLA_CERT")
      ->type_name("FILE");
  app.add_option("--key", options.tls.key_file, "Its private key")->envname("FLOTILLA_KEY")->type_name("FILE");
  app.add_option("--tls-name", options.tls.server_name, "The name that brokers' certificates carry, if flotilla cert did not make them")
      ->envname("FLOTILLA_TLS_NAME")
      ->type_name("NAME");
  app.add_option("--api-key-file", options.api_key_file, "A file with our API key; or the key itself in FLOTILLA_API_KEY")
      ->type_name("FILE");
  app.add_option("--user", options.user, "Log in as this user; FLOTILLA_USER does the same")->type_name("NAME");
  app.add_option("--password-file", options.password_file, "A file with its password; default: FLOTILLA_PASSWORD, or ask")
      ->type_name("FILE");
  app.add_option("--profile", options.profile, "Take what is not given from this profile, or from 'none'")
      ->envname("FLOTILLA_PROFILE")
      ->type_name("NAME");
  app.add_flag("--yes", options.yes, "Do not ask before what cannot be undone");
  app.add_flag("--quiet", options.quiet, "Print data and errors alone");
  app.add_flag("--no-color", options.no_color, "No colors; NO_COLOR does the same");
}

// Whoever types --profile means that cluster, whichever the environment names.
bool NamesAProfile(const std::vector<std::string>& arguments) {
  for (size_t i = 0; i < arguments.size() && arguments[i] != "--"; ++i) {
    if (arguments[i] == "--profile" && i + 1 < arguments.size()) return arguments[i + 1] != kNoProfile;
    if (arguments[i].starts_with("--profile=")) return arguments[i] != std::string("--profile=") + kNoProfile;
  }
  return false;
}

// An identity on the command line outranks one of any kind in the environment.
void TakeIdentityFromEnvironment(const CLI::App& app, GlobalOptions& options) {
  const auto take = [](const char* variable, std::string& value) {
    if (const char* found = std::getenv(variable)) value = found;
  };
  if (!options.api_key_file.empty()) return;
  if (options.user.empty()) {
    // Brokers prefer a key or token to a certificate, so one from the environment would hide --cert.
    const bool cert_given = std::count(app.parse_order().begin(), app.parse_order().end(), app.get_option("--cert")) != 0;
    if (options.password_file.empty() && cert_given && !options.tls.cert_file.empty()) return;
    if (options.password_file.empty()) take("FLOTILLA_API_KEY", options.api_key);
    take("FLOTILLA_USER", options.user);
  }
  if (options.api_key.empty()) take("FLOTILLA_PASSWORD", options.password);
}

bool TalksToACluster(const CLI::App& app) {
  return !app.got_subcommand("cert") && !app.got_subcommand("profile") && !app.got_subcommand("completion");
}

// What was asked for before the line was found to be wrong decides how that is told.
void FindOutputFormat(const std::vector<std::string>& arguments, GlobalOptions& options) {
  for (size_t i = 0; i < arguments.size(); ++i) {
    const bool separate = (arguments[i] == "-o" || arguments[i] == "--output") && i + 1 < arguments.size();
    if ((separate && arguments[i + 1] == "json") || arguments[i] == "--output=json" || arguments[i] == "-ojson") {
      options.output = OutputFormat::kJson;
    }
  }
}

// These print any number of lines, none included, or leave the standard output to a child process.
constexpr std::array<std::string_view, 8> kStreamingCommands = {"audit",    "call",     "consume", "elect",
                                                                "kv watch", "lock run", "produce", "scan"};

// With -o json every other command that succeeds prints a JSON document, also when there was nothing to do.
int RunAction(const CLI::App& app, Session& session) {
  if (!session.action) return kExitUsage;
  const int code = session.action();
  const bool streams = std::count(kStreamingCommands.begin(), kStreamingCommands.end(), ParsedCommand(app)) != 0;
  if (code == kExitOk && session.json() && !streams && !session.out_used()) session.out() << "{}\n";
  return code;
}

int ParseAndRun(const std::vector<std::string>& arguments, const Surroundings& surroundings, Session& session) {
  CLI::App app("Administers a Flotilla cluster, writes to it and reads from it.", "flotilla");
  DeclareCommandLine(app, session);
  const bool heeds_environment = !NamesAProfile(arguments);
  if (!heeds_environment) {
    for (CLI::Option* option : app.get_options()) option->envname("");
  }
  try {
    ParseArguments(app, arguments);
  } catch (const CLI::Success& success) {
    app.exit(success, surroundings.out, surroundings.err);
    return kExitOk;
  } catch (const CLI::ParseError& error) {
    FindOutputFormat(arguments, session.options);
    return session.FailUsage(ExplainUsageError(app, arguments, error) + "; see --help");
  }
  if (heeds_environment) TakeIdentityFromEnvironment(app, session.options);
  if (TalksToACluster(app)) {
    if (const client::Error error = CompleteOptions(session); !error.ok()) return session.Fail(error);
  }
  for (const std::string& warning : TimeZoneWarnings(app)) session.Say(warning);
  return RunAction(app, session);
}

}  // namespace

void DeclareCommandLine(CLI::App& app, Session& session) {
  app.require_subcommand(1);
  app.fallthrough();  // global options may stand anywhere
  app.get_formatter()->column_width(34);
  app.set_version_flag("--version", "flotilla " FLOTILLA_VERSION, "The version of this program");
  AddGlobalOptions(app, session.options);
  for (const AddCommands add : kCommands) add(app, session);
  ApplyOptionRules(app);
}

int RunProgram(const std::vector<std::string>& arguments, const Surroundings& surroundings) {
  Session session(surroundings);
  session.arguments = arguments;
  return session.End(ParseAndRun(arguments, surroundings, session));
}

}  // namespace flotilla::cli
