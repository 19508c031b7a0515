// One run of the program: the global options, where output goes, the connection to the cluster, how errors are told. What data is
// goes to `out`, everything else that is said goes to `err`.
#pragma once

#include <atomic>
#include <functional>
#include <iosfwd>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/cpp/client.h"
#include "client/cpp/error.h"
#include "client/text/text_input.h"

namespace google::protobuf {
class Message;
}

namespace flotilla::cli {

enum class OutputFormat { kTable, kWide, kJson };

struct GlobalOptions {
  std::vector<std::string> brokers;
  OutputFormat output = OutputFormat::kTable;
  std::string timeout = "30s";
  bool yes = false;
  bool quiet = false;
  bool no_color = false;
  client::TlsOptions tls = {};
  std::string profile = {};
  std::string api_key_file = {};
  std::string password_file = {};
  std::string api_key = {};
  std::string user = {};
  std::string password = {};
  std::string token_file = {};
  // For `flotilla login`, and a token on the standard input.
  std::function<client::Result<std::string>()> token_callback = {};
  std::string rack = {};
};

// The world around the program, so that tests have one of their own.
struct Surroundings {
  std::istream& in;
  std::ostream& out;
  std::ostream& err;
  bool in_is_terminal = false;
  bool out_is_terminal = false;
  bool err_is_terminal = false;
  // True once somebody wants the program to end.
  std::function<bool()> interrupted = [] { return false; };
  // Why `in` ended, and why `out` takes no more, as errno has it. 0: not because of an error.
  std::function<int()> in_error = [] { return 0; };
  std::function<int()> out_error = [] { return 0; };
  // Whoever read `out` has gone away. Any thread.
  std::function<bool()> out_abandoned = [] { return false; };
  // Where profiles are kept. "": nowhere.
  std::string config_directory = {};
  // Asks without showing the answer. "": there is nobody to ask.
  std::function<std::string(const std::string& question)> ask_secret = [](const std::string&) { return std::string(); };
  // The descriptor behind `out` if that is a pipe, else -1.
  int out_pipe = -1;
  // Makes `in` end, also while a read waits for it. Any thread.
  std::function<void()> end_input = [] {};
};

class Session {
 public:
  explicit Session(const Surroundings& surroundings) : around_(surroundings) {}

  GlobalOptions options;
  // The command line as it was typed.
  std::vector<std::string> arguments;
  // --profile was given, so the variables that configure the connection do not apply.
  bool ignores_environment = false;

  // What the chosen command does; returns the exit code. Set while the command line is parsed.
  std::function<int()> action;

  // The standard input, to be read as text.
  TextSource input() { return {.in = around_.in, .name = "", .error = around_.in_error, .interrupted = around_.interrupted}; }
  // Makes the standard input end, also while a read waits for it. Any thread.
  void EndInput() const { around_.end_input(); }
  std::ostream& out() {
    out_used_.store(true, std::memory_order_relaxed);
    return around_.out;
  }
  bool out_used() const { return out_used_.load(std::memory_order_relaxed); }
  // The descriptor behind out() if that is a pipe, else -1.
  int out_pipe() const { return around_.out_pipe; }
  bool json() const { return options.output == OutputFormat::kJson; }
  bool wide() const { return options.output == OutputFormat::kWide; }
  bool interrupted() const { return around_.interrupted(); }
  // For commands that go on looking and printing, and change nothing: whether to end, because of an interrupt or because nobody
  // reads what they print. Any thread.
  bool ShouldEnd();
  // What was printed did not arrive, or not all of it.
  bool output_lost() const { return abandoned_ || !around_.out; }
  bool in_is_terminal() const { return around_.in_is_terminal; }
  bool err_is_terminal() const { return around_.err_is_terminal; }
  bool color() const;
  const std::string& config_directory() const { return around_.config_directory; }

  // --- Talking
  // A line for people, unless --quiet.
  void Say(const std::string& text);
  // A line that the user has to act on, also with --quiet.
  void Prompt(const std::string& text);
  // How far something is: on a terminal a line that the next one is written over, else now and then a line.
  void ShowProgress(const std::string& text);
  void EndProgress();
  // The error, as text or JSON. Returns the exit code that belongs to it.
  int Fail(const client::Error& error);
  // A mistake in the command line.
  int FailUsage(const std::string& message);
  void PrintJson(const google::protobuf::Message& message);
  // Whether to go on with something that cannot be undone. Asks for `word` to be typed, if there is somebody to ask; needs --yes
  // if not, and then says so.
  bool Confirm(const std::string& consequence, const std::string& word);
  // "": there is nobody to ask, or no answer.
  std::string AskSecret(const std::string& question);

  // Last of all: makes sure that what was printed has arrived, and says so if not. `code` is how the command ended; returns how
  // the program does.
  int End(int code);

  // --- The cluster
  client::ClientOptions client_options() const;
  // Without credentials, for the calls that precede a login.
  client::ClientOptions anonymous_options() const { return {.brokers = options.brokers, .call_timeout = timeout(), .tls = options.tls}; }
  client::Client& client();
  Duration timeout() const;
  // Makes a call end a second after an interrupt. A call that begins after the interrupt is cleanup, and keeps its timeout.
  client::CallOptions Interruptible(client::CallOptions of_call) const;
  client::Error Call(const google::protobuf::Message& request, google::protobuf::Message* response,
                     const client::CallOptions& options = {});

 private:
  Surroundings around_;
  std::unique_ptr<client::Client> client_;
  bool progress_shown_ = false;
  std::optional<MonotonicTime> progress_said_;
  std::atomic<bool> abandoned_{false};
  std::atomic<bool> out_used_{false};
  bool interrupted_when_asked_ = false;
};

int ExitCodeOf(const client::Error& error);
// What to do about it, where the message does not say so itself. May be empty.
std::string HintFor(const client::Error& error);
// Proto JSON with the names of the .proto file.
std::string ToJson(const google::protobuf::Message& message, bool indent);

}  // namespace flotilla::cli
