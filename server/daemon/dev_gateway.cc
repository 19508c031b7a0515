#include "server/daemon/dev_gateway.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <filesystem>
#include <string_view>
#include <system_error>
#include <utility>

namespace flotilla {
namespace {

// Longer than the gateway takes to finish its Produce requests and to deregister.
constexpr std::chrono::seconds kGatewayStopTimeout(15);
constexpr int kExitCannotExecute = 127;
constexpr uint16_t kUsualHttpPort = 9653;

Status GatewayError(std::string message) { return Status(Reason::kInvalidArgument, std::move(message)); }

// 0: any free port.
uint16_t ChooseHttpPort(const std::string& host, uint16_t kafka_port) {
  if (kafka_port == 0 || kafka_port == kUsualHttpPort) return 0;
  return rpc::ListenOn(config::ToString({.host = host, .port = kUsualHttpPort})).ok() ? kUsualHttpPort : 0;
}

std::vector<std::string> GatewayCommand(const std::string& program, const DevGatewayOptions& options, const config::Config& node) {
  const std::string& host = node.listen.client.host;
  const std::string reachable_host = config::IsWildcard(host) ? "127.0.0.1" : host;
  std::vector<std::string> command = {
      program,
      "--brokers=" + config::ToString({.host = reachable_host, .port = node.listen.client.port}),
      "--kafka=" + config::ToString({.host = host, .port = options.port}),
      "--advertise=" + config::ToString({.host = reachable_host, .port = options.port}),
      "--http=" + config::ToString({.host = host, .port = ChooseHttpPort(host, options.port)}),
  };
  if (node.tls.insecure) command.emplace_back("--insecure");
  for (const std::string& setting : options.settings) command.push_back("--set=" + setting);
  return command;
}

// Runs between fork and exec in a process that had threads, so it makes only async-signal-safe calls.
[[noreturn]] void ExecGateway(char* const* argv, int output, pid_t parent) {
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (::getppid() != parent) ::_exit(kExitCannotExecute);  // the node died before the prctl
  // Ctrl-C then reaches only the node, which stops the gateway before itself.
  ::setsid();
  sigset_t none;
  sigemptyset(&none);
  ::pthread_sigmask(SIG_SETMASK, &none, nullptr);
  ::dup2(output, STDOUT_FILENO);
  ::close_range(STDERR_FILENO + 1, ~0U, 0);
  ::execv(argv[0], argv);
  ::_exit(kExitCannotExecute);
}

// A value in "flotilla-gateway is ready: kafka=... advertised=HOST:PORT broker_id=1 http=HOST:PORT". "" while that line is incomplete.
std::string FieldOfReadyLine(std::string_view printed, const std::string& name) {
  const std::string label = " " + name + "=";
  const size_t field = printed.find(label);
  if (field == std::string_view::npos || !printed.ends_with('\n')) return "";
  printed.remove_prefix(field + label.size());
  return std::string(printed.substr(0, printed.find_first_of(" \n")));
}

// "" if `address` is.
std::string ConsoleUrl(std::string address, bool uses_tls) {
  if (address.empty()) return "";
  if (address.starts_with("0.0.0.0:") || address.starts_with("[::]:")) address.replace(0, address.rfind(':'), "127.0.0.1");
  return (uses_tls ? "https://" : "http://") + address + "/";
}

std::string DescribeGatewayExit(int wait_status, bool was_ready) {
  if (WIFSIGNALED(wait_status)) return "flotilla-gateway was killed by signal " + std::to_string(WTERMSIG(wait_status));
  const int code = WEXITSTATUS(wait_status);
  if (code == kExitCannotExecute) return "flotilla-gateway cannot be executed";
  std::string text = "flotilla-gateway exited with code " + std::to_string(code) + "; its message is above";
  if (!was_ready && code == 1) text += ". If its port is in use, choose another with --gateway-port";
  return text;
}

}  // namespace

Result<std::string> FindGatewayProgram() {
  std::error_code error;
  const std::filesystem::path self = std::filesystem::read_symlink("/proc/self/exe", error);
  if (error) return GatewayError("cannot read /proc/self/exe to find flotilla-gateway: " + error.message());
  std::string program = (self.parent_path() / "flotilla-gateway").string();
  if (::access(program.c_str(), X_OK) == 0) return program;
  return GatewayError("--gateway needs " + program +
                      ", which is missing; install it, or build it with: cmake --build --preset release --target flotilla_gateway");
}

Result<std::unique_ptr<DevGateway>> DevGateway::Start(const DevGatewayOptions& options, const config::Config& node,
                                                      ReadyCallback on_ready) {
  FLOTILLA_ASSIGN_OR_RETURN(const std::string program, FindGatewayProgram());
  std::vector<std::string> command = GatewayCommand(program, options, node);
  std::vector<char*> argv;
  argv.reserve(command.size() + 1);
  for (std::string& argument : command) argv.push_back(argument.data());
  argv.push_back(nullptr);

  const auto cannot_start = [] { return GatewayError("cannot start flotilla-gateway: " + std::generic_category().message(errno)); };
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) return cannot_start();
  rpc::Descriptor read_end(ends[0]);
  const rpc::Descriptor write_end(ends[1]);
  const pid_t parent = ::getpid();
  const pid_t child = ::fork();
  if (child < 0) return cannot_start();
  if (child == 0) ExecGateway(argv.data(), write_end.get(), parent);
  const bool uses_tls = std::ranges::any_of(options.settings, [](const std::string& setting) { return setting.starts_with("tls.cert="); });
  return std::unique_ptr<DevGateway>(new DevGateway(child, std::move(read_end), uses_tls, std::move(on_ready)));
}

DevGateway::DevGateway(pid_t pid, rpc::Descriptor output, bool uses_tls, ReadyCallback on_ready)
    : pid_(pid), output_(std::move(output)), uses_tls_(uses_tls), on_ready_(std::move(on_ready)) {}

DevGateway::~DevGateway() {
  if (pid_ == 0) return;
  ::kill(pid_, SIGKILL);
  Reap();
}

bool DevGateway::Poll() {
  if (pid_ == 0) return false;
  if (!ReadOutput(std::chrono::milliseconds(0))) {
    failure_ = GatewayError(DescribeGatewayExit(Reap(), ready_));
    return false;
  }
  if (ready_) return true;
  const std::string address = FieldOfReadyLine(printed_, "advertised");
  ready_ = !address.empty();
  if (ready_) on_ready_({.kafka = address, .console = ConsoleUrl(FieldOfReadyLine(printed_, "http"), uses_tls_)});
  return true;
}

Status DevGateway::Stop() {
  if (pid_ == 0) return failure_;
  ::kill(pid_, SIGTERM);
  const auto deadline = std::chrono::steady_clock::now() + kGatewayStopTimeout;
  while (ReadOutput(std::chrono::seconds(1))) {
    if (std::chrono::steady_clock::now() > deadline) ::kill(pid_, SIGKILL);
  }
  Reap();
  return {};
}

bool DevGateway::ReadOutput(std::chrono::milliseconds timeout) {
  pollfd readable{.fd = output_.get(), .events = POLLIN, .revents = 0};
  if (::poll(&readable, 1, static_cast<int>(timeout.count())) <= 0) return true;
  std::array<char, 1024> buffer{};
  const ssize_t bytes = ::read(output_.get(), buffer.data(), buffer.size());
  if (bytes > 0) printed_.append(buffer.data(), static_cast<size_t>(bytes));
  return bytes != 0;
}

int DevGateway::Reap() {
  int wait_status = 0;
  ::waitpid(std::exchange(pid_, 0), &wait_status, 0);
  return wait_status;
}

}  // namespace flotilla
