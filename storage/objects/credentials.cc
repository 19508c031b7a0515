#include <algorithm>
#include <cctype>
#include <cerrno>
#include <fstream>
#include <system_error>

#include "storage/objects/stores.h"

namespace flotilla::objects {
namespace {

constexpr size_t kCredentialsBytesMax = size_t{64} << 10;

std::string_view Without(std::string_view characters, std::string_view text) {
  text.remove_prefix(std::min(text.size(), text.find_first_not_of(characters)));
  return text.substr(0, text.find_last_not_of(characters) + 1);
}

std::string* CredentialNamed(std::string_view written, Credentials* credentials) {
  std::string name(Without(" \t", written.substr(written.starts_with("export ") ? 7 : 0)));
  std::ranges::transform(name, name.begin(), [](unsigned char c) { return static_cast<char>(std::tolower(c)); });
  if (name == "aws_access_key_id") return &credentials->access_key_id;
  if (name == "aws_secret_access_key") return &credentials->secret_access_key;
  return name == "aws_session_token" ? &credentials->session_token : nullptr;
}

}  // namespace

Status CheckCredentials(const Credentials& credentials) {
  if (credentials.access_key_id.empty() || credentials.secret_access_key.empty()) {
    return Status(Reason::kInvalidArgument, "S3 needs credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
  }
  if (std::ranges::any_of(credentials.access_key_id + credentials.session_token, [](char c) { return c <= ' ' || c > '~'; })) {
    return Status(Reason::kInvalidArgument,
                  "AWS_ACCESS_KEY_ID or AWS_SESSION_TOKEN has a space, a line break or another invalid character");
  }
  return {};
}

Result<Credentials> ParseCredentials(std::string_view text) {
  if (text.find('\0') != std::string_view::npos) return Status(Reason::kInvalidArgument, "it is UTF-16 or binary; save it as UTF-8");
  if (text.starts_with("\xEF\xBB\xBF")) text.remove_prefix(3);
  Credentials credentials;
  bool in_default_profile = true;
  while (!text.empty()) {
    const size_t end = std::min(text.find_first_of("\r\n"), text.size());
    const std::string_view line = Without(" \t", text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
    if (line.starts_with('[')) in_default_profile = Without("[] ", line) == "default";
    const size_t equals = line.find('=');
    if (!in_default_profile || equals == std::string_view::npos) continue;
    if (std::string* value = CredentialNamed(line.substr(0, equals), &credentials)) *value = Without(" \t\"'", line.substr(equals + 1));
  }
  const Status valid = CheckCredentials(credentials);
  if (!valid.ok()) return Status(valid.reason(), std::string(valid.message()) + " in it, outside any profile or in [default]");
  return credentials;
}

Result<Credentials> ReadCredentials(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  std::string text(kCredentialsBytesMax, '\0');
  file.read(text.data(), static_cast<std::streamsize>(text.size()));
  const std::string where = "the credentials file " + path;
  if (!file.eof()) {
    return Status(Reason::kInvalidArgument,
                  where + (file.good() ? " is larger than 64 KiB" : ": " + std::generic_category().message(errno)));
  }
  text.resize(static_cast<size_t>(file.gcount()));
  Result<Credentials> credentials = ParseCredentials(text);
  if (!credentials.ok()) return Prefixed(credentials.status(), where);
  return credentials;
}

}  // namespace flotilla::objects
