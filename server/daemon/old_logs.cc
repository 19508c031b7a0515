#include "server/daemon/old_logs.h"

#include <signal.h>
#include <sys/types.h>

#include <cerrno>
#include <filesystem>
#include <map>
#include <optional>
#include <string_view>
#include <system_error>
#include <vector>

#include "storage/base/text.h"

namespace flotilla {
namespace {

namespace fs = std::filesystem;

// flotillad.HOST.USER.log.SEVERITY.YYYYMMDD-HHMMSS.PID
struct LogFile {
  fs::path path;
  std::string series;  // all but the time
  std::string time;
  pid_t pid = 0;
};

std::optional<LogFile> Parse(const fs::path& path) {
  const std::string name = path.filename().string();
  const size_t before_pid = name.rfind('.');
  if (!name.starts_with("flotillad.") || !name.contains(".log.") || before_pid == 0) return std::nullopt;
  const size_t before_time = name.rfind('.', before_pid - 1);
  if (before_time == std::string::npos) return std::nullopt;
  LogFile file{.path = path,
               .series = name.substr(0, before_time) + name.substr(before_pid),
               .time = name.substr(before_time + 1, before_pid - before_time - 1)};
  file.pid = ParseNumber<pid_t>(name.substr(before_pid + 1)).value_or(0);
  if (file.pid <= 0 || file.time.size() != 15 || file.time[8] != '-') return std::nullopt;
  return file;
}

bool IsRunning(pid_t pid) { return ::kill(pid, 0) == 0 || errno == EPERM; }

}  // namespace

int RemoveOldLogs(const std::string& directory, std::chrono::hours age) {
  std::vector<LogFile> files;
  std::map<std::string, std::string> newest;  // by series
  std::error_code error;
  for (fs::directory_iterator at(directory, error), end; !error && at != end; at.increment(error)) {
    if (!at->is_regular_file(error) || at->is_symlink(error)) continue;
    std::optional<LogFile> file = Parse(at->path());
    if (!file) continue;
    std::string& time = newest[file->series];
    time = std::max(time, file->time);
    files.push_back(*std::move(file));
  }
  int removed = 0;
  for (const LogFile& file : files) {
    const fs::file_time_type written = fs::last_write_time(file.path, error);
    if (error || fs::file_time_type::clock::now() - written < age) continue;
    if (file.time == newest[file.series] && IsRunning(file.pid)) continue;
    removed += fs::remove(file.path, error) ? 1 : 0;
  }
  return removed;
}

}  // namespace flotilla
