#include "client/cli/guarded_command.h"

#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <limits>
#include <map>
#include <sstream>
#include <thread>
#include <utility>

#include "client/cli/exit_codes.h"
#include "client/text/text.h"

namespace flotilla::cli {
namespace {

constexpr Duration kGuardCheckInterval = std::chrono::milliseconds(20);
// Processes that outlive the command get SIGTERM, and SIGKILL after this time.
constexpr Duration kLeftoversGrace = std::chrono::seconds(15);

int ShellStatusOf(int status) { return WIFEXITED(status) ? WEXITSTATUS(status) : kExitSignalled + WTERMSIG(status); }

bool BecomesReadable(int descriptor, Duration timeout) {
  pollfd wanted{.fd = descriptor, .events = POLLIN, .revents = 0};
  return poll(&wanted, 1, static_cast<int>(std::chrono::ceil<std::chrono::milliseconds>(timeout).count())) > 0;
}

int ReapGuard(pid_t guard) {
  int status = 0;
  while (waitpid(guard, &status, 0) < 0 && errno == EINTR) continue;
  return ShellStatusOf(status);
}

std::multimap<pid_t, pid_t> ProcessesByParent() {
  std::multimap<pid_t, pid_t> processes;
  std::error_code error;
  for (std::filesystem::directory_iterator at("/proc", error), end; at != end; at.increment(error)) {
    // "pid (name) state parent ...", where the name may hold anything.
    std::ifstream file(at->path() / "stat");
    pid_t pid = 0;
    std::string rest;
    if (!(file >> pid) || !std::getline(file, rest, '\0')) continue;
    std::istringstream fields(rest.substr(rest.rfind(')') + 1));
    char state = 0;
    pid_t parent = 0;
    if (fields >> state >> parent) processes.emplace(parent, pid);
  }
  return processes;
}

// A process group would not do: a command can leave it, and needs the terminal's group to read from the terminal.
void SignalDescendants(int signal) {
  std::multimap<pid_t, pid_t> processes = ProcessesByParent();
  std::vector<pid_t> family = {getpid()};
  for (size_t i = 0; i < family.size(); ++i) {
    while (const auto child = processes.extract(family[i])) family.push_back(child.mapped());
    if (i != 0) kill(family[i], signal);
  }
}

[[noreturn]] void BecomeCommand(std::vector<std::string> command, const sigset_t& blocked) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  for (const int signal : {SIGINT, SIGTERM, SIGPIPE}) std::signal(signal, SIG_DFL);
  sigprocmask(SIG_SETMASK, &blocked, nullptr);
  std::vector<char*> arguments(command.size() + 1);
  for (size_t i = 0; i < command.size(); ++i) arguments[i] = command[i].data();
  execvp(arguments.front(), arguments.data());
  const int why = errno;
  std::fprintf(stderr, "error: cannot run '%s': %s\n", Excerpt(command.front()).c_str(), std::strerror(why));
  _exit(why == ENOENT ? kExitNoSuchCommand : kExitCannotRun);
}

bool ReceivePermission(int socket, GuardedCommand::Permission* permission) {
  return recv(socket, permission, sizeof *permission, 0) == static_cast<ssize_t>(sizeof *permission);
}

void RelaySignals(pid_t command, uint32_t signals) {
  for (int signal = 1; signal < std::numeric_limits<uint32_t>::digits; ++signal) {
    if ((signals >> signal & 1) != 0) kill(command, signal);
  }
}

// Runs until no descendant is left. Returns the exit status of the command.
int SuperviseProcesses(pid_t command, pid_t terminal_group, int socket, GuardedCommand::Permission permission) {
  std::optional<int> ended;
  MonotonicTime leftovers_end = MonotonicTime::max();
  bool asked_to_stop = false;
  bool killing = false;
  while (true) {
    int status = 0;
    const pid_t reaped = waitpid(-1, &status, WNOHANG);
    if (reaped < 0) return ended.value_or(kExitCannotRun);
    if (reaped == command) {
      ended = ShellStatusOf(status);
      leftovers_end = SystemClock().Now() + kLeftoversGrace;
    }
    if (reaped > 0) continue;
    if (killing) {
      SignalDescendants(SIGKILL);
      std::this_thread::sleep_for(kGuardCheckInterval);
      continue;
    }
    if (!ended) RelaySignals(command, std::exchange(permission.signals, 0));
    const bool stop = ended || permission.stop || (permission.ctrl_c && getpgid(command) != terminal_group);
    if (stop && !std::exchange(asked_to_stop, true)) SignalDescendants(SIGTERM);
    const bool orphaned = BecomesReadable(socket, kGuardCheckInterval) && !ReceivePermission(socket, &permission);
    killing = orphaned || SystemClock().Now() >= std::min(permission.kill_at, leftovers_end);
  }
}

[[noreturn]] void BecomeGuard(int socket, const std::vector<std::string>& command, const GuardedCommand::Environment& environment) {
  sigset_t all;
  sigset_t blocked_before;
  sigfillset(&all);
  sigprocmask(SIG_SETMASK, &all, &blocked_before);
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  // With a name of its own, the guard survives when the CLI is killed by name.
  prctl(PR_SET_NAME, "lock-guard");
  GuardedCommand::Permission permission;
  if (!ReceivePermission(socket, &permission) || SystemClock().Now() >= permission.kill_at) _exit(kExitCannotRun);
  for (const auto& [name, value] : environment) value ? setenv(name.c_str(), value->c_str(), 1) : unsetenv(name.c_str());
  setenv("FLOTILLA_LOCK_TOKEN", std::to_string(permission.token).c_str(), 1);
  // A Ctrl-C from before the command's start would not reach it.
  sigset_t pending;
  if (sigpending(&pending) == 0 && sigismember(&pending, SIGINT) == 1) _exit(kExitSignalled + SIGINT);
  const pid_t terminal_group = getpgrp();
  const pid_t child = fork();
  if (child == 0) BecomeCommand(command, blocked_before);
  if (child < 0) std::perror("error: cannot start the command");
  // A new session, not only a new process group: in the same session, the command's exit could orphan the caller's group, which would then
  // get SIGHUP.
  setsid();
  _exit(SuperviseProcesses(child, terminal_group, socket, permission));
}

}  // namespace

GuardedCommand::GuardedCommand(const std::vector<std::string>& command, const Environment& environment) {
  // If the parent process left SIGCHLD ignored, no exit status could be read.
  std::signal(SIGCHLD, SIG_DFL);
  std::array<int, 2> ends{};
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends.data()) != 0) {
    error_ = errno;
    return;
  }
  socket_ = ends[0];
  guard_ = fork();
  if (guard_ < 0) error_ = errno;
  if (guard_ == 0) {
    close(socket_);
    BecomeGuard(ends[1], command, environment);
  }
  close(ends[1]);
}

GuardedCommand::~GuardedCommand() {
  if (socket_ >= 0) close(socket_);
  if (guard_ > 0) ReapGuard(guard_);
}

void GuardedCommand::Permit(const Permission& permission) const {
  send(socket_, &permission, sizeof permission, MSG_NOSIGNAL | MSG_DONTWAIT);
}

// The guard sends nothing: its socket becomes readable when it ends.
std::optional<int> GuardedCommand::Wait(Duration timeout) {
  if (!BecomesReadable(socket_, timeout)) return std::nullopt;
  return ReapGuard(std::exchange(guard_, -1));
}

}  // namespace flotilla::cli
