// Runs the command of `queue run`, once for each job and several at a time.
//
// Each run has a session of its own, so that Ctrl-C lets it finish. A small guard process kills the process groups of the running commands
// when the CLI dies, also by kill -9: their jobs will be redelivered.
#pragma once

#include <sys/types.h>

#include <string>
#include <string_view>
#include <vector>

#include "client/cli/child_command.h"

namespace flotilla::cli {

struct CommandResult {
  int start_error = 0;  // the errno if the command could not be started
  int exit_status = 0;
  int signal = 0;          // that killed it, or 0
  std::string error_tail;  // the end of its standard error

  bool succeeded() const { return start_error == 0 && exit_status == 0 && signal == 0; }
  // "exit status 3", "killed by signal 9"
  std::string StatusText() const;
};

class JobCommand {
 public:
  // Forks the guard, so construct this before the process has threads. The command's standard error is copied to `error_output`.
  JobCommand(std::vector<std::string> command, int error_output);
  ~JobCommand();
  JobCommand(const JobCommand&) = delete;
  JobCommand& operator=(const JobCommand&) = delete;

  // The errno if the guard could not be started, or 0.
  int error() const { return error_; }

  // Runs the command without a shell, with `input` as its standard input and this process's standard output. Waits for its first process
  // only. Any thread.
  CommandResult Run(std::string_view input, const EnvironmentChanges& environment) const;

 private:
  const std::vector<std::string> command_;
  const int error_output_;
  int error_ = 0;
  int guard_socket_ = -1;
  pid_t guard_ = -1;
};

}  // namespace flotilla::cli
