#include "client/cli/job_command.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <set>
#include <utility>

namespace flotilla::cli {
namespace {

// With the status in front, the tail fits into the 1,024 bytes of a job's error.
constexpr size_t kErrorTailBytes = 900;
// The longest pause between checks whether a command has exited. It matters only if a background process keeps the standard error open.
constexpr int kExitCheckMsMax = 100;

class JobDescriptor {
 public:
  explicit JobDescriptor(int descriptor = -1) : descriptor_(descriptor) {}
  ~JobDescriptor() { Reset(); }
  JobDescriptor(const JobDescriptor&) = delete;
  JobDescriptor& operator=(const JobDescriptor&) = delete;

  int get() const { return descriptor_; }
  void Reset(int descriptor = -1) {
    if (descriptor_ >= 0) close(descriptor_);
    descriptor_ = descriptor;
  }

 private:
  int descriptor_;
};

struct JobPipe {
  bool Open() {
    std::array<int, 2> ends{};
    if (pipe2(ends.data(), O_CLOEXEC) != 0) return false;
    reader.Reset(ends[0]);
    writer.Reset(ends[1]);
    return true;
  }

  JobDescriptor reader;
  JobDescriptor writer;
};

bool WriteAllBytes(int descriptor, std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t written = write(descriptor, bytes.data(), bytes.size());
    if (written < 0 && errno != EINTR) return false;
    if (written > 0) bytes.remove_prefix(static_cast<size_t>(written));
  }
  return true;
}

ssize_t ReadUninterrupted(int descriptor, void* buffer, size_t size) {
  while (true) {
    const ssize_t got = read(descriptor, buffer, size);
    if (got >= 0 || errno != EINTR) return got;
  }
}

// --- The guard. It receives a process group's id when its command starts, and the negated id when it has ended.

void NotifyJobGuard(int socket, pid_t message) {
  while (send(socket, &message, sizeof message, MSG_NOSIGNAL) < 0 && errno == EINTR) continue;
}

[[noreturn]] void BecomeJobGuard(int socket) {
  sigset_t all;
  sigfillset(&all);
  sigprocmask(SIG_SETMASK, &all, nullptr);
  setsid();
  // With a name of its own, the guard survives when the CLI is killed by name.
  prctl(PR_SET_NAME, "queue-guard");
  std::set<pid_t> groups;
  for (pid_t message = 0; ReadUninterrupted(socket, &message, sizeof message) > 0;) {
    if (message > 0) groups.insert(message);
    else groups.erase(-message);
  }
  for (const pid_t group : groups) kill(-group, SIGKILL);
  _exit(0);
}

// --- The command

std::vector<std::string> ChangedEnvironment(const EnvironmentChanges& changes) {
  std::vector<std::string> variables;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view variable = *entry;
    if (!changes.contains(std::string(variable.substr(0, variable.find('='))))) variables.emplace_back(variable);
  }
  for (const auto& [name, value] : changes) {
    if (value) variables.push_back(name + "=" + *value);
  }
  return variables;
}

std::vector<char*> ExecList(std::vector<std::string>& words) {
  std::vector<char*> list(words.size() + 1);
  for (size_t i = 0; i < words.size(); ++i) list[i] = words[i].data();
  return list;
}

struct JobProcess {
  std::vector<char*> arguments;
  std::vector<char*> environment;
  int input = -1;
  int errors = -1;
  int exec_error = -1;  // gets the errno if exec fails
  int guard = -1;
};

// The parent has threads, so nothing here allocates.
[[noreturn]] void BecomeJob(const JobProcess& process) {
  setsid();
  NotifyJobGuard(process.guard, getpid());
  std::signal(SIGPIPE, SIG_DFL);
  if (dup2(process.input, STDIN_FILENO) >= 0 && dup2(process.errors, STDERR_FILENO) >= 0) {
    execvpe(process.arguments.front(), process.arguments.data(), process.environment.data());
  }
  const int why = errno;
  WriteAllBytes(process.exec_error, {reinterpret_cast<const char*>(&why), sizeof why});
  _exit(1);
}

// Copies up to `bytes_max` from the command's standard error. Returns how many; 0 at its end.
size_t RelayErrors(int from, int to, size_t bytes_max, std::string& tail) {
  std::array<char, 16384> buffer{};
  const ssize_t got = ReadUninterrupted(from, buffer.data(), std::min(buffer.size(), bytes_max));
  if (got <= 0) return 0;
  const std::string_view bytes(buffer.data(), static_cast<size_t>(got));
  WriteAllBytes(to, bytes);  // a job does not fail because nobody reads its messages
  tail += bytes;
  tail.erase(0, tail.size() - std::min(tail.size(), kErrorTailBytes));
  return bytes.size();
}

// Returns the wait status. The end of the pipe would not do: a background process may keep it open.
int AwaitJob(pid_t child, int errors, int error_output, std::string& tail) {
  int status = 0;
  bool open = true;
  for (pid_t ended = 0; ended == 0 || (ended < 0 && errno == EINTR); ended = waitpid(child, &status, open ? WNOHANG : 0)) {
    pollfd wanted{.fd = errors, .events = POLLIN, .revents = 0};
    if (open && poll(&wanted, 1, kExitCheckMsMax) > 0) open = RelayErrors(errors, error_output, SIZE_MAX, tail) != 0;
  }
  int buffered = 0;
  if (!open || ioctl(errors, FIONREAD, &buffered) != 0) return status;
  for (auto left = static_cast<size_t>(buffered); left > 0;) {
    const size_t relayed = RelayErrors(errors, error_output, left, tail);
    left = relayed == 0 ? 0 : left - relayed;
  }
  return status;
}

}  // namespace

std::string CommandResult::StatusText() const {
  return signal != 0 ? "killed by signal " + std::to_string(signal) : "exit status " + std::to_string(exit_status);
}

JobCommand::JobCommand(std::vector<std::string> command, int error_output) : command_(std::move(command)), error_output_(error_output) {
  // If the parent process left SIGCHLD ignored, no exit status could be read.
  std::signal(SIGCHLD, SIG_DFL);
  std::array<int, 2> ends{};
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends.data()) != 0) {
    error_ = errno;
    return;
  }
  guard_socket_ = ends[0];
  guard_ = fork();
  if (guard_ < 0) error_ = errno;
  if (guard_ == 0) {
    close(guard_socket_);
    BecomeJobGuard(ends[1]);
  }
  close(ends[1]);
}

JobCommand::~JobCommand() {
  if (guard_socket_ >= 0) close(guard_socket_);
  while (guard_ > 0 && waitpid(guard_, nullptr, 0) < 0 && errno == EINTR) continue;
}

CommandResult JobCommand::Run(std::string_view input, const EnvironmentChanges& environment) const {
  // A file, not a pipe: nothing blocks if the command does not read it.
  const JobDescriptor file(memfd_create("job", MFD_CLOEXEC));
  JobPipe errors;
  JobPipe exec_error;
  const bool has_input = file.get() >= 0 && WriteAllBytes(file.get(), input) && lseek(file.get(), 0, SEEK_SET) == 0;
  if (!has_input || !errors.Open() || !exec_error.Open()) return {.start_error = errno, .error_tail = {}};
  std::vector<std::string> arguments = command_;
  std::vector<std::string> variables = ChangedEnvironment(environment);
  const JobProcess process{.arguments = ExecList(arguments),
                           .environment = ExecList(variables),
                           .input = file.get(),
                           .errors = errors.writer.get(),
                           .exec_error = exec_error.writer.get(),
                           .guard = guard_socket_};
  const pid_t child = fork();
  if (child < 0) return {.start_error = errno, .error_tail = {}};
  if (child == 0) BecomeJob(process);
  errors.writer.Reset();
  exec_error.writer.Reset();

  CommandResult result;
  ReadUninterrupted(exec_error.reader.get(), &result.start_error, sizeof result.start_error);
  const int status = AwaitJob(child, errors.reader.get(), error_output_, result.error_tail);
  NotifyJobGuard(guard_socket_, -child);
  if (WIFSIGNALED(status)) result.signal = WTERMSIG(status);
  else result.exit_status = WEXITSTATUS(status);
  return result;
}

}  // namespace flotilla::cli
