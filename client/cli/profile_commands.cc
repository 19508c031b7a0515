// `profile`: manages connection profiles. Contacts no broker.
#include <memory>
#include <nlohmann/json.hpp>

#include "client/cli/commands.h"
#include "client/cli/exit_codes.h"
#include "client/cli/profiles.h"
#include "client/cli/table.h"
#include "client/text/text.h"
#include "storage/tls/issue.h"

namespace flotilla::cli {
namespace {

struct ProfileOptions {
  std::string name;
  bool replace = false;
};

using ProfileChange = client::Error (*)(Session&, const ProfileOptions&, Profiles&);

client::Result<Profile> ProfileOfOptions(Session& session) {
  if (client::Error error = ReadSecrets(session); !error.ok()) return error;
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(Profile profile, ProfileOf(session.options));
  if (client::Error error = client::CheckIdentity(session.client_options()); !error.ok()) return error;
  return profile;
}

client::Error AddProfile(Session& session, const ProfileOptions& options, Profiles& profiles) {
  if (!tls::CheckName(options.name).ok() || options.name == kNoProfile) {
    return ProfileUsageError("'" + options.name +
                             "' is not a valid profile name; use up to 64 letters, digits, '.', '_' and '-', and not 'none'");
  }
  if (profiles.by_name.contains(options.name) && !options.replace) {
    return client::Error(client::ErrorCode::kAlreadyExists, "PROFILE_EXISTS", client::Retry::kNever,
                         "the profile '" + options.name + "' already exists; add --replace to overwrite it");
  }
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Profile profile, ProfileOfOptions(session));
  if (profiles.by_name.empty()) profiles.current = options.name;
  profiles.by_name[options.name] = profile;
  return {};
}

client::Error UseProfile(Session& /*session*/, const ProfileOptions& options, Profiles& profiles) {
  profiles.current = options.name == kNoProfile ? "" : options.name;
  return options.name == kNoProfile ? client::Error() : profiles.Find(options.name).error();
}

client::Error RemoveProfile(Session& /*session*/, const ProfileOptions& options, Profiles& profiles) {
  if (profiles.by_name.erase(options.name) == 0) return profiles.Find(options.name).error();
  if (profiles.current == options.name) profiles.current.clear();
  return {};
}

// The kind of credential, never the secret itself.
std::string IdentityOfProfile(const Profile& profile) {
  if (!profile.login.token.empty()) return "login";
  if (!profile.token_file.empty()) return "token-file";
  if (!profile.api_key.empty()) return "api-key";
  if (!profile.user.empty()) return "user:" + profile.user;
  return profile.tls.cert_file.empty() ? "" : "certificate";
}

int ListProfiles(Session& session) {
  const client::Result<Profiles> profiles = LoadProfiles(session.config_directory());
  if (!profiles.ok()) return session.Fail(profiles.error());
  nlohmann::ordered_json all = nlohmann::ordered_json::array();
  Table table({"NAME", "IN-USE", "BROKERS", "IDENTITY", "CA"});
  const ProfileInUse used = FindProfileInUse(*profiles);
  for (const auto& [name, profile] : profiles->by_name) {
    const bool in_use = name == used.name;
    const bool overridden = !in_use && used.overrides.contains(name);
    const std::vector<std::string> overrides = used.overrides.contains(name) ? used.overrides.at(name) : std::vector<std::string>();
    const std::string identity = IdentityOfProfile(profile);
    std::string brokers;
    for (const std::string& broker : profile.brokers) brokers += (brokers.empty() ? "" : ",") + broker;
    table.Add({name, in_use ? "yes" : overridden ? "overridden" : "", brokers, identity, profile.tls.ca_file});
    all.push_back({{"name", name},
                   {"in_use", in_use},
                   {"brokers", profile.brokers},
                   {"identity", identity},
                   {"ca", profile.tls.ca_file},
                   {"overridden_by", overrides}});
  }
  if (session.json()) {
    session.out() << all.dump(2) << '\n' << std::flush;
    return kExitOk;
  }
  table.Print(session.out());
  if (!used.missing.empty()) {
    session.Say("warning: FLOTILLA_PROFILE names the profile '" + Excerpt(used.missing) + "', which does not exist");
  }
  for (const auto& [name, overrides] : used.overrides) {
    session.Say("the environment overrides " + std::string(name == used.name ? "parts of " : "") + "profile " + name + ": " +
                JoinText(overrides, ", "));
  }
  return kExitOk;
}

int RunProfileChange(Session& session, const ProfileOptions& options, ProfileChange change) {
  const client::Error error = ChangeProfiles(session.config_directory(), [&](Profiles& all) { return change(session, options, all); });
  return error.ok() ? ListProfiles(session) : session.Fail(error);
}

void AddProfileChange(Command command, Session& session, const std::shared_ptr<ProfileOptions>& options, ProfileChange change) {
  command.AddOption("NAME", options->name, "Profile name").Required();
  command.OnParsed([&session, options, change] {
    session.action = [&session, options, change] { return RunProfileChange(session, *options, change); };
  });
}

}  // namespace

void AddProfileCommands(Command app, Session& session) {
  const Command profile = app.AddCommand("profile", "Manage connection profiles: brokers, TLS files and credentials under a name");
  profile.RequireSubcommand();
  auto options = std::make_shared<ProfileOptions>();

  const Command add = profile.AddCommand("add", "Save the given -b, --ca, --cert, --key, --tls-name and credentials as a profile");
  add.AddFlag("--replace", options->replace, "Replace an existing profile of this name");
  AddProfileChange(add, session, options, AddProfile);
  AddProfileChange(profile.AddCommand("use", "Set the current profile; 'none' clears it"), session, options, UseProfile);
  AddProfileChange(profile.AddCommand("remove", "Delete a profile and its credentials"), session, options, RemoveProfile);
  profile.AddCommand("list", "List profiles, without their secrets").OnParsed([&session] {
    session.action = [&session] { return ListProfiles(session); };
  });
}

}  // namespace flotilla::cli
