// Deletes old files of `log.to: file`. glog rotates files but never deletes them, and an external tool cannot know which are in use: a
// warnings file may be idle for weeks.
#pragma once

#include <chrono>
#include <string>

namespace flotilla {

inline constexpr std::chrono::hours kLogsAge = std::chrono::hours(14 * 24);

// Deletes the daemon's log files in `directory` that were not written for `age`, except the newest per severity of each running process.
// Returns the number deleted.
int RemoveOldLogs(const std::string& directory, std::chrono::hours age);

}  // namespace flotilla
