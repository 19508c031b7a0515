#include "client/cli/profiles.h"

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <utility>

#include "client/cli/files.h"
#include "client/cli/secrets.h"
#include "client/cli/stored_login.h"

namespace flotilla::cli {
namespace {

std::string ProfilesPath(const std::string& directory) { return directory + "/profiles.json"; }

client::Error ProfilesFileError(const std::string& text) {
  return client::Error(client::ErrorCode::kFailedPrecondition, "FILE_FAILED", client::Retry::kNever, text);
}

// The profile's string fields, by their JSON keys.
std::vector<std::pair<const char*, std::string*>> TextsOfProfile(Profile& profile) {
  return {{"ca", &profile.tls.ca_file},
          {"cert", &profile.tls.cert_file},
          {"key", &profile.tls.key_file},
          {"tls_name", &profile.tls.server_name},
          {"api_key", &profile.api_key},
          {"user", &profile.user},
          {"password", &profile.password},
          {"token_file", &profile.token_file},
          {"login_token", &profile.login.token},
          {"login_refresh_token", &profile.login.refresh_token},
          {"login_token_endpoint", &profile.login.token_endpoint},
          {"login_client_id", &profile.login.client_id},
          {"login_ca", &profile.login.ca_certificates},
          {"login_client_secret", &profile.login.client_secret},
          {"login_user", &profile.login.user},
          {"login_roles", &profile.login.roles},
          {"login_retry_at_ms", &profile.login.retry_at_ms}};
}

// Throws what the JSON library throws.
Profiles DecodeProfiles(const nlohmann::ordered_json& file) {
  Profiles profiles{.current = file.value("current", ""), .by_name = {}};
  for (const auto& entry : file.at("profiles").items()) {
    Profile& profile = profiles.by_name[entry.key()];
    entry.value().at("brokers").get_to(profile.brokers);
    for (const auto& [key, text] : TextsOfProfile(profile)) *text = entry.value().value(key, *text);
  }
  return profiles;
}

nlohmann::ordered_json EncodeProfiles(Profiles profiles) {
  nlohmann::ordered_json file = {{"current", profiles.current}, {"profiles", nlohmann::ordered_json::object()}};
  for (auto& [name, profile] : profiles.by_name) {
    nlohmann::ordered_json& entry = file["profiles"][name];
    entry["brokers"] = profile.brokers;
    for (const auto& [key, text] : TextsOfProfile(profile)) entry[key] = *text;
  }
  return file;
}

// Other brokers mean another cluster, which must not get this profile's secrets.
bool IsProfileFor(const Profile& profile, const std::vector<std::string>& brokers) {
  if (brokers.empty()) return true;
  const auto given = client::ParseBrokers(brokers);
  const auto known = client::ParseBrokers(profile.brokers);
  return given.ok() && known.ok() && std::find_first_of(given->begin(), given->end(), known->begin(), known->end()) != given->end();
}

void FillFromProfile(const std::string& directory, const std::string& name, const Profile& profile, GlobalOptions& options) {
  // A secret takes precedence over a certificate, so the profile's secret would override a certificate that was given.
  const bool names_a_certificate = !options.tls.cert_file.empty() || !options.tls.key_file.empty();
  const bool anonymous =
      !names_a_certificate && options.api_key.empty() && options.user.empty() && options.token_file.empty() && !options.token_callback;
  if (anonymous && profile.login.token.empty()) {
    options.api_key = profile.api_key;
    options.user = profile.user;
    options.token_file = profile.token_file;
  }
  if (options.password.empty() && options.user == profile.user) options.password = profile.password;
  if (!names_a_certificate) {
    options.tls.cert_file = profile.tls.cert_file;
    options.tls.key_file = profile.tls.key_file;
  }
  if (options.brokers.empty()) options.brokers = profile.brokers;
  if (options.tls.ca_file.empty()) options.tls.ca_file = profile.tls.ca_file;
  if (options.tls.server_name == tls::kNodeName) options.tls.server_name = profile.tls.server_name;
  if (anonymous && !profile.login.token.empty()) {
    options.token_callback = LoginToken{
        .directory = directory, .profile = name, .first = profile.login, .cluster = {.brokers = options.brokers, .tls = options.tls}};
  }
}

client::Error SaveProfiles(const std::string& directory, const Profiles& profiles) {
  std::string text;
  try {
    text = EncodeProfiles(profiles).dump(2) + "\n";
  } catch (const nlohmann::json::type_error&) {
    return ProfilesFileError("a path, a name or a secret is not UTF-8, which a profile cannot keep");
  }
  const int error = ReplaceFile(ProfilesPath(directory), text, 0600);
  return error == 0 ? client::Error() : ProfilesFileError(ProfilesPath(directory) + " cannot be written: " + std::strerror(error));
}

}  // namespace

client::Error ProfileUsageError(const std::string& text) {
  return client::Error(client::ErrorCode::kInvalidArgument, "USAGE", client::Retry::kNever, text);
}

client::Result<Profile> Profiles::Find(const std::string& name) const {
  if (const auto found = by_name.find(name); found != by_name.end()) return found->second;
  std::string names;
  for (const auto& [other, profile] : by_name) names += (names.empty() ? "" : ", ") + other;
  return client::Error(
      client::ErrorCode::kNotFound, "PROFILE_NOT_FOUND", client::Retry::kNever,
      "there is no profile '" + name + "'; " + (names.empty() ? "flotilla profile add makes one" : "use one of: " + names));
}

client::Result<Profiles> LoadProfiles(const std::string& directory) {
  const std::string path = ProfilesPath(directory);
  std::error_code not_ours;  // under sudo the home folder may be that of another user
  if (directory.empty() || !std::filesystem::is_regular_file(path, not_ours)) return Profiles();
  std::ifstream file(path);
  if (!file) return ProfilesFileError(path + " cannot be read: " + std::strerror(errno) + "; --profile none does without it");
  try {
    return DecodeProfiles(nlohmann::ordered_json::parse(file));
  } catch (const nlohmann::json::parse_error& error) {  // its text would quote a secret
    return ProfilesFileError(path + " has invalid JSON at byte " + std::to_string(error.byte) + "; fix or remove it");
  } catch (const nlohmann::json::exception& error) {
    return ProfilesFileError(path + " is not a valid profiles file (" + error.what() + "); fix or remove it");
  }
}

client::Error ChangeProfiles(const std::string& directory, const std::function<client::Error(Profiles&)>& change) {
  if (directory.empty()) return ProfileUsageError("there is no folder for profiles; set HOME or XDG_CONFIG_HOME");
  std::error_code not_created;
  if (std::filesystem::create_directories(directory, not_created)) {
    std::error_code ignored;  // the file has its own mode
    std::filesystem::permissions(directory, std::filesystem::perms::owner_all, ignored);
  }
  const FolderLock lock(directory);
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(Profiles profiles, LoadProfiles(directory));
  client::Error error = change(profiles);
  if (!error.ok()) return error;
  if (not_created) return ProfilesFileError("the folder " + directory + " cannot be created: " + not_created.message());
  return SaveProfiles(directory, profiles);
}

client::Result<Profile> ProfileOf(const GlobalOptions& options) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto brokers, client::ParseBrokers(options.brokers));
  if (brokers.empty()) return ProfileUsageError("a profile needs brokers; add -b HOST[:PORT],...");
  if (const auto keys = client::ReadTlsKeys(options.tls); !keys.ok()) return keys.error();
  if (options.token_callback) return ProfileUsageError("a profile stores the name of a token file, and not its token; give a file");
  Profile profile{.brokers = brokers,
                  .tls = options.tls,
                  .api_key = options.api_key,
                  .user = options.user,
                  .password = options.password,
                  .token_file = options.token_file};
  for (std::string* path : {&profile.tls.ca_file, &profile.tls.cert_file, &profile.tls.key_file, &profile.token_file}) {
    if (!path->empty()) *path = std::filesystem::absolute(*path).string();
  }
  return profile;
}

client::Result<std::string> ApplyProfile(const std::string& directory, GlobalOptions& options) {
  if (options.profile == kNoProfile) return std::string();
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Profiles profiles, LoadProfiles(directory));
  const bool named = !options.profile.empty();
  const std::string name = named ? options.profile : profiles.current;
  if (name.empty()) return name;
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Profile profile, profiles.Find(name));
  if (!named && !IsProfileFor(profile, options.brokers)) return std::string();
  FillFromProfile(directory, name, profile, options);
  return name;
}

ProfileInUse FindProfileInUse(const Profiles& profiles) {
  const auto value_of = [](const char* variable) {
    const char* value = std::getenv(variable);
    return std::string(value == nullptr ? "" : value);
  };
  const std::string named = value_of("FLOTILLA_PROFILE");
  ProfileInUse in_use{.name = named.empty() ? profiles.current : named, .overrides = {}};
  if (!profiles.current.empty() && in_use.name != profiles.current) in_use.overrides[profiles.current] = {"FLOTILLA_PROFILE"};
  const auto profile = profiles.by_name.find(in_use.name);
  if (profile == profiles.by_name.end()) return {.name = "", .overrides = in_use.overrides, .missing = named == kNoProfile ? "" : named};
  const std::string brokers = value_of("FLOTILLA_BROKERS");
  if (named.empty() && !brokers.empty() && !IsProfileFor(profile->second, {brokers})) {
    in_use.overrides[in_use.name] = {"FLOTILLA_BROKERS"};
    return {.name = "", .overrides = in_use.overrides};
  }
  for (const char* variable : {"FLOTILLA_BROKERS", "FLOTILLA_CA", "FLOTILLA_CERT", "FLOTILLA_KEY", "FLOTILLA_TLS_NAME", "FLOTILLA_API_KEY",
                               "FLOTILLA_USER", "FLOTILLA_PASSWORD", "FLOTILLA_TOKEN_FILE"}) {
    if (!value_of(variable).empty()) in_use.overrides[in_use.name].emplace_back(variable);
  }
  return in_use;
}

client::Error ReadSecrets(Session& session) {
  GlobalOptions& options = session.options;
  for (const auto& [path, secret] :
       {std::pair{&options.api_key_file, &options.api_key}, std::pair{&options.password_file, &options.password}}) {
    if (path->empty()) continue;
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(std::string read, ReadSecretFile(session, *path));
    *secret = std::move(read);
  }
  if (options.token_file == "-") {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(std::string read, ReadSecretFile(session, std::exchange(options.token_file, "")));
    options.token_callback = [token = std::move(read)] { return token; };
  }
  // A key has no white space, but what was pasted may.
  options.api_key.erase(options.api_key.find_last_not_of(" \t\r\n") + 1);
  options.api_key.erase(0, options.api_key.find_first_not_of(" \t"));
  return {};
}

client::Error CompleteOptions(Session& session) {
  GlobalOptions& options = session.options;
  if (client::Error error = ReadSecrets(session); !error.ok()) return error;
  if (const auto applied = ApplyProfile(session.config_directory(), options); !applied.ok()) return applied.error();
  if (options.brokers.empty()) options.brokers = {"127.0.0.1:9650"};
  // The client reports any other invalid combination on its first call.
  if (options.user.empty() || !options.password.empty() || !options.api_key.empty() || options.tls.ca_file.empty()) return {};
  options.password = session.AskSecret("password of " + options.user + ": ");
  if (!options.password.empty()) return {};
  return client::Error(client::ErrorCode::kInvalidArgument, "USAGE", client::Retry::kNever,
                       "no password for the user " + options.user + "; type it on a terminal, or use --password-file or FLOTILLA_PASSWORD");
}

}  // namespace flotilla::cli
