#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <csignal>
#include <cstdlib>
#include <iostream>

#include "client/cli/exit_codes.h"
#include "client/cli/files.h"
#include "client/cli/program.h"
#include "client/cli/secrets.h"
#include "client/cli/signals.h"
#include "deploy/service/grpc_tuning.h"
#include "deploy/service/process_exit.h"

namespace {

// A standard descriptor that is closed would become that of the next connection, and be written to. It is opened the wrong way
// round, so that its use fails.
void KeepStandardDescriptors() {
  for (const int descriptor : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
    if (fcntl(descriptor, F_GETFD) != -1) continue;
    const int opened = open("/dev/null", descriptor == STDIN_FILENO ? O_WRONLY : O_RDONLY);
    static_cast<void>(opened);  // the lowest one that is free: this one
  }
}

bool IsPipe(int descriptor) {
  struct stat found{};
  return fstat(descriptor, &found) == 0 && S_ISFIFO(found.st_mode);
}

std::string ConfigDirectory() {
  if (const char* base = std::getenv("XDG_CONFIG_HOME"); base != nullptr && *base == '/') return std::string(base) + "/flotilla";
  const char* home = std::getenv("HOME");
  return home == nullptr || *home == '\0' ? "" : std::string(home) + "/.config/flotilla";
}

std::string AskSecret(const std::string& question) { return flotilla::cli::AskTerminalForSecret(question, flotilla::cli::Interrupted); }

int Main(int argc, char** argv) {
  KeepStandardDescriptors();
  // What keeps a connection from coming about is told as an error of ours.
  setenv("GRPC_VERBOSITY", "NONE", /*overwrite=*/0);
  flotilla::TuneGrpc();
  flotilla::cli::CatchInterrupts();
  // Else a message that nobody reads would end a command in the middle of its work.
  const auto on_pipe = std::signal(SIGPIPE, SIG_IGN);
  std::atomic<bool> input_ended{false};
  flotilla::cli::InputFile input(STDIN_FILENO, [&input_ended] { return input_ended || flotilla::cli::Interrupted(); });
  flotilla::cli::OutputFile output(STDOUT_FILENO);
  std::istream in(&input);
  std::ostream out(&output);
  const flotilla::cli::Surroundings surroundings{.in = in,
                                                 .out = out,
                                                 .err = std::cerr,
                                                 .in_is_terminal = isatty(STDIN_FILENO) != 0,
                                                 .out_is_terminal = isatty(STDOUT_FILENO) != 0,
                                                 .err_is_terminal = isatty(STDERR_FILENO) != 0,
                                                 .interrupted = flotilla::cli::Interrupted,
                                                 .in_error = [&input] { return input.error(); },
                                                 .out_error = [&output] { return output.error(); },
                                                 .out_abandoned = [&output] { return output.abandoned(); },
                                                 .config_directory = ConfigDirectory(),
                                                 .ask_secret = AskSecret,
                                                 .out_pipe = IsPipe(STDOUT_FILENO) ? STDOUT_FILENO : -1,
                                                 .end_input = [&input_ended] { input_ended = true; }};
  const int code = flotilla::cli::RunProgram({argv + 1, argv + argc}, surroundings);
  flotilla::cli::DieIfSigintWasCaught();
  if (code != flotilla::cli::kExitNoReader) return code;
  std::signal(SIGPIPE, on_pipe);
  std::raise(SIGPIPE);
  return flotilla::cli::kExitFailed;  // who started this ignores the signal
}

}  // namespace

int main(int argc, char** argv) { flotilla::ExitProcess(Main(argc, argv)); }
