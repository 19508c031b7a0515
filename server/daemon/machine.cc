#include "server/daemon/machine.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "server/config/schema.h"
#include "server/daemon/node_security.h"
#include "server/daemon/node_tier.h"
#include "server/rpc/listener.h"
#include "storage/objects/aws_files.h"
#include "storage/tls/revocation.h"

namespace flotilla {
namespace {

// Whether a directory exists and is writable.
struct DirectoryCheck {
  bool missing = false;
  bool denied = false;
  std::string problem;  // "": none
};

DirectoryCheck CheckDirectory(const std::string& path) {
  struct stat status{};
  if (::stat(path.c_str(), &status) != 0) {
    if (errno == EACCES) return {.denied = true, .problem = "is not accessible to this user"};
    return {.missing = true, .problem = "is missing"};
  }
  if (!S_ISDIR(status.st_mode)) return {.problem = "is not a directory"};
  if (::access(path.c_str(), W_OK | X_OK) == 0) return {};
  if (errno == EROFS) return {.problem = "is on a read-only file system"};
  return {.denied = true, .problem = "cannot be written by this user"};
}

class MachineCheck {
 public:
  explicit MachineCheck(const config::Config& config) : config_(config) {}

  std::vector<config::Finding> Run() {
    if (config_.log.to == config::LogTarget::kFile) {
      Add("log", "dir", config_.log.dir, CheckDirectory(config_.log.dir), "create it, owned by the user that runs flotillad");
    }
    CheckDataDirectory();
    CheckTier();
    CheckListener("client", config_.listen.client);
    CheckListener("peer", config_.listen.peer);
    if (config_.listen.http) CheckListener("http", *config_.listen.http);
    CheckKeyFiles();
    return std::move(findings_);
  }

 private:
  void Add(std::string_view section, std::string_view name, const std::string& path, const DirectoryCheck& check,
           std::string_view what_to_do) {
    if (check.problem.empty()) return;
    const std::string key = std::string(section) + "." + std::string(name);
    findings_.push_back({.warning = check.denied,
                         .section = section,
                         .name = name,
                         .text = key + " is " + path + ", which " + check.problem + "; " +
                                 (check.denied ? "the user that runs flotillad needs write access" : std::string(what_to_do))});
  }

  // The node creates the directory if its parent exists.
  void CheckDataDirectory() {
    const std::string& path = config_.node.data_dir;
    DirectoryCheck check = CheckDirectory(path);
    if (check.missing) {
      check = CheckDirectory(std::filesystem::path(path + "/.").parent_path().parent_path().string());
      if (!check.problem.empty()) check.problem = "is in a directory that " + check.problem;
    }
    Add("node", "data_dir", path, check, "correct the path, or mount its disk");
  }

  // A directory that is missing is only a warning, because a node serves its local logs without the store.
  void CheckTier() {
    const config::TierConfig& tier = config_.tier;
    const SystemClock clock;
    Status opened = OpenTierStore(tier, clock).status();
    if (opened.ok() && !tier.credentials_file.empty()) opened = objects::ReadCredentials(tier.credentials_file).status();
    if (!opened.ok()) {
      const bool denied = !tier.credentials_file.empty() && ::access(tier.credentials_file.c_str(), R_OK) != 0 && errno == EACCES;
      // The service may have credentials in its environment that this process lacks.
      const bool from_environment = tier.credentials_file.empty() && opened.message().contains("AWS_");
      findings_.push_back(
          {.warning = denied || from_environment, .section = "tier", .name = "location", .text = std::string(opened.message())});
    }
    const std::string problem = tier.location.starts_with('/') ? CheckDirectory(tier.location).problem : "";
    if (problem.empty()) return;
    findings_.push_back(
        {.warning = true,
         .section = "tier",
         .name = "location",
         .text = "tier.location is " + tier.location + ", which " + problem + "; tiering waits until it is mounted and writable"});
  }

  void CheckListener(std::string_view name, const config::Address& address) {
    if (config::IsLoopback(address.host) || config::IsWildcard(address.host)) return;
    const auto listener = rpc::Listener::Open({.address = ToString(config::Address{.host = address.host}), .connections_max = 1});
    if (listener.ok()) return;
    findings_.push_back({.warning = true,
                         .section = "listen",
                         .name = name,
                         .text = "listen." + std::string(name) + " " + ToString(address) + " is not an address of this machine (" +
                                 std::string(listener.status().message()) + "); the node cannot start on this machine"});
  }

  // Both ports usually share their files, so each problem is reported only once.
  void CheckKeyFiles() {
    if (config_.tls.mode == config::TlsMode::kOff) return;
    for (const NamedKeyFiles& named : KeyFilesOf(config_.tls)) {
      for (const tls::KeyProblem& problem : tls::ReadKeyFiles(named.files, named.use, SystemClock().WallMillis() / 1000).problems) {
        const std::string& key = FileOf(named.keys, problem.file);
        const std::string text = key + " is " + FileOf(named.files, problem.file) + ", which " + problem.text;
        const auto told = [&text](const config::Finding& finding) { return finding.text == text; };
        if (std::any_of(findings_.begin(), findings_.end(), told)) continue;
        const config::Key& found = *config::FindKey("tls", key.substr(key.find('.') + 1));
        findings_.push_back(
            {.warning = problem.kind == tls::KeyProblem::Kind::kDenied, .section = found.section, .name = found.name, .text = text});
      }
    }
    if (!config_.tls.crl.empty()) CheckRevocations(config_.tls.crl);
  }

  void CheckRevocations(const std::string& path) {
    const Result<std::string> text = tls::ReadRevocationsFile(path);
    const Status usable = text.ok() ? tls::ParseRevocations(*text).status() : text.status();
    if (usable.ok()) return;
    const bool denied = ::access(path.c_str(), R_OK) != 0 && errno == EACCES;  // denied to this user, perhaps not to the service
    findings_.push_back(
        {.warning = denied, .section = "tls", .name = "crl", .text = "tls.crl is " + path + ", which " + std::string(usable.message())});
  }

  const config::Config& config_;
  std::vector<config::Finding> findings_;
};

}  // namespace

std::vector<config::Finding> CheckMachine(const config::Config& config) { return MachineCheck(config).Run(); }

Status CheckLogDirectory(const config::LogConfig& log) {
  if (log.to != config::LogTarget::kFile) return {};
  const DirectoryCheck check = CheckDirectory(log.dir);
  return check.problem.empty() ? Status() : Status(Reason::kDirectoryUnusable, "log.dir is " + log.dir + ", which " + check.problem);
}

Status TakeFreePorts(config::ListenConfig* listen) {
  // All sockets stay open until every listener has a distinct port.
  std::vector<std::unique_ptr<rpc::Listener>> held;
  for (config::Address* address : {&listen->client, &listen->peer}) {
    if (address->port != 0) continue;
    Result<std::unique_ptr<rpc::Listener>> listener = rpc::Listener::Open({.address = ToString(*address), .connections_max = 1});
    if (!listener.ok()) return listener.status();
    address->port = static_cast<uint16_t>((*listener)->port());
    held.push_back(*std::move(listener));
  }
  return {};
}

}  // namespace flotilla
