// Runs a command that cannot outlive its lease or leave a process behind.
//
// A small guard process is the command's parent and subreaper. It kills all its descendants when the lease is not extended in time or the
// CLI has exited. So this also works while the CLI is suspended, and after kill -9.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "storage/base/clock.h"

namespace flotilla::cli {

class GuardedCommand {
 public:
  // Changes to the command's environment. A variable without a value is removed.
  using Environment = std::map<std::string, std::optional<std::string>>;

  // Forks the guard, so construct this before the process has threads.
  GuardedCommand(const std::vector<std::string>& command, const Environment& environment);
  // Kills the remaining processes, and waits for them.
  ~GuardedCommand();
  GuardedCommand(const GuardedCommand&) = delete;
  GuardedCommand& operator=(const GuardedCommand&) = delete;

  // The errno if the guard could not be started, or 0.
  int error() const { return error_; }

  struct Permission {
    int64_t token = 0;  // FLOTILLA_LOCK_TOKEN
    MonotonicTime kill_at;
    bool stop = false;  // every process gets SIGTERM, once
    // The terminal has sent SIGINT to this program's process group. Counts as `stop` only if the command has left that group.
    bool ctrl_c = false;
    uint32_t signals = 0;  // to send to the command's first process, with bit N for signal N
  };
  // Sends the lease to the guard. The first call starts the command.
  void Permit(const Permission& permission) const;
  // The command's exit status as a shell gives it, once all its processes have ended; nothing: not within `timeout`.
  std::optional<int> Wait(Duration timeout);

 private:
  int error_ = 0;
  int socket_ = -1;
  pid_t guard_ = -1;
};

}  // namespace flotilla::cli
