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

namespace flotilla::cli {
namespace {

std::string ProfilesPath(const std::string& directory) { return directory + "/profiles.json"; }

client::Error ProfilesFileError(const std::string& text) {
  return client::Error(client::ErrorCode::kFailedPrecondition, "FILE_FAILED", client::Retry::kNever, text);
}

// The profile's string fields, by their JSON keys.
std::vector<std::pair<const char*, std::string*>> TextsOfProfile(Profile& profile) {
  return {{"ca", &profile.tls.ca_file},           {"cert", &profile.tls.cert_file}, {"key", &profile.tls.key_file},
          {"tls_name", &profile.tls.server_name}, {"api_key", &profile.api_key},    {"user", &profile.user},
          {"password", &profile.password}};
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

void FillFromProfile(const Profile& profile, GlobalOptions& options) {
  // A secret takes precedence over a certificate, so the profile's secret would override a certificate that was given.
  const bool names_a_certificate = !options.tls.cert_file.empty() || !options.tls.key_file.empty();
  if (!names_a_certificate && options.api_key.empty() && options.user.empty()) {
    options.api_key = profile.api_key;
    options.user = profile.user;
  }
  if (options.password.empty() && options.user == profile.user) options.password = profile.password;
  if (!names_a_certificate) {
    options.tls.cert_file = profile.tls.cert_file;
    options.tls.key_file = profile.tls.key_file;
  }
  if (options.brokers.empty()) options.brokers = profile.brokers;
  if (options.tls.ca_file.empty()) options.tls.ca_file = profile.tls.ca_file;
  if (options.tls.server_name == tls::kNodeName) options.tls.server_name = profile.tls.server_name;
}

client::Error ApplyProfile(const std::string& directory, GlobalOptions& options) {
  if (options.profile == kNoProfile) return {};
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Profiles profiles, LoadProfiles(directory));
  const bool named = !options.profile.empty();
  if (!named && profiles.current.empty()) return {};
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Profile profile, profiles.Find(named ? options.profile : profiles.current));
  if (named || IsProfileFor(profile, options.brokers)) FillFromProfile(profile, options);
  return {};
}

}  // namespace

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
                               "FLOTILLA_USER", "FLOTILLA_PASSWORD"}) {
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
  // A key has no white space, but what was pasted may.
  options.api_key.erase(options.api_key.find_last_not_of(" \t\r\n") + 1);
  options.api_key.erase(0, options.api_key.find_first_not_of(" \t"));
  return {};
}

client::Error CompleteOptions(Session& session) {
  GlobalOptions& options = session.options;
  if (client::Error error = ReadSecrets(session); !error.ok()) return error;
  if (client::Error error = ApplyProfile(session.config_directory(), options); !error.ok()) return error;
  if (options.brokers.empty()) options.brokers = {"127.0.0.1:9650"};
  // The client reports any other invalid combination on its first call.
  if (options.user.empty() || !options.password.empty() || !options.api_key.empty() || options.tls.ca_file.empty()) return {};
  options.password = session.AskSecret("password of " + options.user + ": ");
  if (!options.password.empty()) return {};
  return client::Error(client::ErrorCode::kInvalidArgument, "USAGE", client::Retry::kNever,
                       "no password for the user " + options.user + "; type it on a terminal, or use --password-file or FLOTILLA_PASSWORD");
}

}  // namespace flotilla::cli
