#include "storage/objects/aws_files.h"

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <fstream>
#include <system_error>

namespace flotilla::objects {
namespace {

constexpr size_t kTextFileBytesMax = size_t{1} << 20;

std::string_view Without(std::string_view characters, std::string_view text) {
  text.remove_prefix(std::min(text.size(), text.find_first_not_of(characters)));
  return text.substr(0, text.find_last_not_of(characters) + 1);
}

// "[ profile  'a b' ] # comment" has the name "profile a b".
std::string SectionName(std::string_view line) {
  const std::string_view name = Without(" \t", line.substr(1, line.find(']') - 1));
  const size_t space = name.find_first_of(" \t");
  if (space == std::string_view::npos) return std::string(name);
  return std::string(name.substr(0, space)).append(" ").append(Without(" \t\"'", name.substr(space)));
}

std::string SettingName(std::string_view written) {
  std::string name(Without(" \t", written.substr(written.starts_with("export ") ? 7 : 0)));
  std::ranges::transform(name, name.begin(), [](unsigned char c) { return static_cast<char>(std::tolower(c)); });
  return name;
}

}  // namespace

ProfileSections ParseProfiles(std::string_view text) {
  ProfileSections sections;
  std::string section = "default";
  std::string parent;  // the setting without a value under which the following ones are indented, with a dot
  size_t parent_indent = 0;
  while (!text.empty()) {
    const size_t end = std::min(text.find_first_of("\r\n"), text.size());
    const size_t indent = text.substr(0, end).find_first_not_of(" \t");
    const std::string_view line = Without(" \t", text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
    const size_t equals = line.find_first_of("=:");
    if (line.starts_with('[')) {
      section = SectionName(line);
      sections.try_emplace(section);
      parent.clear();
    } else if (equals != std::string_view::npos && !line.starts_with('#') && !line.starts_with(';')) {
      if (indent <= parent_indent) parent.clear();
      const std::string name = parent + SettingName(line.substr(0, equals));
      sections[section][name] = Without(" \t", line.substr(equals + 1));
      if (!parent.empty() || equals + 1 != line.size()) continue;
      parent = name + ".";
      parent_indent = indent;
    }
  }
  return sections;
}

std::string SettingOf(const Profile& profile, const std::string& name) {
  const auto setting = profile.find(name);
  if (setting == profile.end()) return "";
  if (name == "credential_process") return setting->second;  // its quotes are for the shell
  const std::string_view value = setting->second;
  return std::string(Without(" \t\"'", value.substr(0, std::min(value.find(" #"), value.find(" ;")))));
}

Credentials CredentialsOf(const Profile& profile) {
  const std::string token = SettingOf(profile, "aws_session_token");
  return {.access_key_id = SettingOf(profile, "aws_access_key_id"),
          .secret_access_key = SettingOf(profile, "aws_secret_access_key"),
          .session_token = token.empty() ? SettingOf(profile, "aws_security_token") : token};
}

Result<std::string> ReadTextFile(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  std::string text;
  for (char part[4096]; file.good() && text.size() <= kTextFileBytesMax;) {
    text.append(part, static_cast<size_t>(file.read(part, sizeof(part)).gcount()));
  }
  if (text.size() > kTextFileBytesMax) return Status(Reason::kInvalidArgument, path + " is larger than 1 MiB");
  if (!file.eof()) return Status(Reason::kInvalidArgument, "cannot read " + path + ": " + std::generic_category().message(errno));
  if (text.contains('\0')) return Status(Reason::kInvalidArgument, path + " is UTF-16 or binary; save it as UTF-8");
  return std::string(Without(" \t\r\n", std::string_view(text).substr(text.starts_with("\xEF\xBB\xBF") ? 3 : 0)));
}

Result<Credentials> ReadCredentials(const std::string& path) {
  FLOTILLA_ASSIGN_OR_RETURN(const std::string text, ReadTextFile(path));
  Credentials credentials = CredentialsOf(ParseProfiles(text)["default"]);
  const Status valid = CheckCredentials(credentials);
  if (!valid.ok()) return Status(valid.reason(), std::string(valid.message()) + " in " + path + ", outside any profile or in [default]");
  return credentials;
}

}  // namespace flotilla::objects
