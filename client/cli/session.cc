#include "client/cli/session.h"

#include <google/protobuf/message.h>
#include <google/protobuf/util/json_util.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <iostream>
#include <nlohmann/json.hpp>
#include <utility>

#include "client/cli/exit_codes.h"
#include "client/text/text.h"

namespace flotilla::cli {
namespace {

constexpr Duration kDefaultTimeout = std::chrono::seconds(30);
// Where lines stay, one now and then is enough.
constexpr Duration kProgressEvery = std::chrono::seconds(5);

// An error quotes arguments, and may end up in a log. A secret is often given where the name of its file belongs.
std::string WithoutSecrets(std::string text) {
  constexpr size_t kSecretBytesMin = 40;
  for (const char* start : {"eyJ", "flk_", "flt_"}) {
    for (size_t at = text.find(start); at != std::string::npos; at = text.find(start, at + 1)) {
      const size_t size = std::min(text.find_first_of(" '\";", at), text.size()) - at;
      if (size >= kSecretBytesMin) text.replace(at, size, "(a token)");
    }
  }
  return text;
}

}  // namespace

int ExitCodeOf(const client::Error& error) {
  using client::ErrorCode;
  if (error.ok()) return kExitOk;
  if (error.reason() == client::reasons::kUnreachable || error.reason() == client::reasons::kConnectionLost ||
      error.reason() == "REGISTRY_UNREACHABLE") {
    return kExitCannotConnect;
  }
  if (error.reason() == client::reasons::kNotInitialized) return kExitPrecondition;
  if (error.reason() == "INTERRUPTED") return kExitInterrupted;
  switch (error.code()) {
    case ErrorCode::kInvalidArgument: return kExitUsage;
    case ErrorCode::kNotFound: return kExitNotFound;
    case ErrorCode::kAlreadyExists:
    case ErrorCode::kFailedPrecondition:
    case ErrorCode::kAborted: return kExitPrecondition;
    case ErrorCode::kPermissionDenied:
    case ErrorCode::kUnauthenticated: return kExitDenied;
    case ErrorCode::kDeadlineExceeded: return kExitTimeout;
    default: return kExitFailed;
  }
}

std::string HintFor(const client::Error& error) {
  const std::string_view reason = error.reason();
  const bool about_tls = error.message().find("certificate") != std::string_view::npos;
  if (reason == client::reasons::kUnreachable && about_tls) return "flotilla cert inspect FILE shows what a certificate is for";
  if (reason == "REGISTRY_UNREACHABLE") return about_tls ? "name its CA with --registry-ca, or use --registry-login" : "check --registry";
  if (reason == "UNAUTHENTICATED" && error.message().ends_with("the request has no credentials")) return "add --registry-login";
  if (reason == "UNAUTHENTICATED" && error.message().find(" users") != std::string_view::npos && error.message().ends_with("in plain text"))
    return "--access needs TLS; omit it to copy everything but the users";
  // A mirror's clusters do not come from -b.
  if (reason == client::reasons::kUnreachable && error.message().starts_with("source: "))
    return "check --from; Kafka needs kafka://HOST:PORT";
  if (reason == client::reasons::kUnreachable && error.message().starts_with("destination: ")) return "check --to";
  if (reason == client::reasons::kUnreachable) return "name running brokers with -b HOST:PORT or FLOTILLA_BROKERS";
  if (reason == client::reasons::kConnectionLost) {
    return "if it closes at once: is this the client port (9650), and does the cluster want TLS?";
  }
  if (reason == client::reasons::kNotInitialized) return "flotilla cluster init";
  // These three reasons have several causes. A message that names a command knows which one it is.
  const bool names_command = error.message().find("`flotilla ") != std::string_view::npos;
  if (reason == client::reasons::kTopicNotFound && !names_command) return "flotilla topic list";
  if (reason == "TOPIC_EXISTS" && !names_command) return "flotilla topic create --if-not-exists succeeds if the topic exists";
  if (reason == client::reasons::kDeadlineExceeded && !names_command)
    return "flotilla cluster health; if it is healthy, increase --timeout";
  if (reason == client::reasons::kNoLeader) return "flotilla partition list --leaderless; flotilla cluster health";
  if (reason == "UNAUTHENTICATED" && error.message().starts_with("login: ")) return "flotilla auth explain-token; flotilla login";
  if (reason == "TOPIC_IS_COPY")
    return "flotilla mirror status; flotilla mirror promote makes a copy writable; after an interrupted restore, run it again";
  if (reason == "TOPIC_READ_ONLY")
    return "flotilla topic describe TOPIC; only if no copy was promoted: flotilla topic set-mode TOPIC writable";
  if (reason == "TRANSACTION_NOT_FOUND") {
    const std::string name = error.Metadata("transactional_id").value_or("");
    const bool is_number = !name.empty() && name.find_first_not_of("0123456789") == std::string::npos;
    if (is_number) return "for a number from the ID column of the list, use --id " + name;
  }
  if (reason == "NOT_ENOUGH_NODES" || reason == "NODE_NOT_FOUND") return "flotilla node list";
  if (reason == "QUORUM_AT_RISK") return "flotilla cluster health; start the nodes that are dead";
  if (reason == "NODE_ALIVE") return "flotilla node decommission moves a live node's replicas first";
  if (reason == "NODE_DECOMMISSIONING") return "flotilla node recommission";
  if (reason == "MOVE_UNDER_WAY") return "flotilla partition moves; flotilla partition move TOPIC/PARTITION --cancel";
  if (reason == "MOVE_NOT_FOUND") return "flotilla partition moves";
  if (reason == "REPLICA_EXISTS" || reason == "REPLICA_NOT_FOUND") {
    const bool is_system_topic = error.message().find(" system/") != std::string_view::npos;  // these cannot be listed by name
    return is_system_topic ? "flotilla partition list" : "flotilla partition list TOPIC";
  }
  if (reason == "BALANCE_UNDER_WAY") return "flotilla cluster balance --status, or --cancel";
  return "";
}

std::string ToJson(const google::protobuf::Message& message, bool indent) {
  google::protobuf::util::JsonPrintOptions options;
  options.preserve_proto_field_names = true;
  options.always_print_primitive_fields = true;
  options.add_whitespace = indent;
  std::string text;
  const auto status = google::protobuf::util::MessageToJsonString(message, &text, options);
  return status.ok() ? text : "{}";
}

bool Session::color() const {
  const char* no_color = std::getenv("NO_COLOR");
  return around_.out_is_terminal && !options.no_color && (no_color == nullptr || *no_color == '\0');
}

bool Session::ShouldEnd() {
  if (!abandoned_ && around_.out_abandoned()) abandoned_ = true;
  return interrupted() || output_lost();
}

int Session::End(int code) {
  around_.out.flush();
  if (interrupted_when_asked_) return kExitInterrupted;
  if (!output_lost()) return code;
  const int why = around_.out_error();
  if (abandoned_ || why == EPIPE) return kExitNoReader;
  const int failed = Fail(client::Error(client::ErrorCode::kResourceExhausted, "OUTPUT_FAILED", client::Retry::kNever,
                                        std::string("cannot write the output: ") + std::strerror(why) + "; a part of it is missing"));
  return code == kExitOk ? failed : code;
}

void Session::Say(const std::string& text) {
  if (!options.quiet) around_.err << text << std::endl;
}

void Session::Prompt(const std::string& text) { around_.err << text << std::endl; }

void Session::ShowProgress(const std::string& text) {
  if (options.quiet) return;
  if (around_.err_is_terminal) {
    around_.err << "\r\033[K" << text << std::flush;
    progress_shown_ = true;
    return;
  }
  const MonotonicTime now = SystemClock().Now();
  if (progress_said_ && now - *progress_said_ < kProgressEvery) return;
  progress_said_ = now;
  around_.err << text << std::endl;
}

void Session::EndProgress() {
  if (std::exchange(progress_shown_, false)) around_.err << std::endl;
}

int Session::Fail(const client::Error& error) {
  if (interrupted_when_asked_) {  // the error only says that the answer is missing
    Say("nothing was done");
    return kExitInterrupted;
  }
  const std::string hint = HintFor(error);
  const std::string message = WithoutSecrets(std::string(error.message()));
  if (json()) {
    nlohmann::ordered_json object = {
        {"code", client::CodeName(error.code())}, {"reason", std::string(error.reason())}, {"message", message}, {"hint", hint}};
    for (const auto& [key, value] : error.metadata()) object["metadata"][key] = value;
    around_.err << object.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) << std::endl;
  } else {
    around_.err << "error: " << message << " [" << error.reason() << "]" << std::endl;
    if (!hint.empty()) around_.err << "hint: " << hint << std::endl;
  }
  return ExitCodeOf(error);
}

int Session::FailUsage(const std::string& message) {
  return Fail(client::Error(client::ErrorCode::kInvalidArgument, "USAGE", client::Retry::kNever, message));
}

void Session::PrintJson(const google::protobuf::Message& message) {
  std::string text = ToJson(message, /*indent=*/true);
  while (!text.empty() && text.back() == '\n') text.pop_back();
  out() << text << std::endl;
}

bool Session::Confirm(const std::string& consequence, const std::string& word) {
  if (options.yes) return true;
  if (!around_.in_is_terminal) {
    // The last of several lines may be a command to copy.
    const bool one_line = consequence.find('\n') == std::string::npos;
    FailUsage("not confirmed: " + consequence + (one_line ? "; " : "\n") + "add --yes to do it without being asked");
    return false;
  }
  around_.err << consequence << "\ntype '" << word << "' to go on: " << std::flush;
  std::string answer;
  std::getline(around_.in, answer);
  if (interrupted()) {
    around_.err << std::endl;
    Say("nothing was done");
    interrupted_when_asked_ = true;
    return false;
  }
  if (answer == word) return true;
  if (around_.in.eof()) around_.err << std::endl;  // Ctrl-D is not echoed
  FailUsage("'" + answer + "' is not '" + word + "'; nothing was done");
  return false;
}

std::string Session::AskSecret(const std::string& question) {
  std::string answer = around_.ask_secret(question);
  interrupted_when_asked_ = interrupted();
  return answer;
}

Duration Session::timeout() const { return ParseDuration(options.timeout).value_or(kDefaultTimeout); }

client::ClientOptions Session::client_options() const {
  return {.brokers = options.brokers,
          .call_timeout = timeout(),
          .tls = options.tls,
          .api_key = options.api_key,
          .user = options.user,
          .password = options.password,
          .token_file = options.token_file,
          .token_callback = options.token_callback,
          .rack = options.rack};
}

client::Client& Session::client() {
  if (!client_) client_ = std::make_unique<client::Client>(client_options());
  return *client_;
}

client::CallOptions Session::Interruptible(client::CallOptions of_call) const {
  if (interrupted()) return of_call;
  // The delay lets a healthy cluster respond, so that the user learns the outcome.
  of_call.should_cancel = [this, cancel_at = MonotonicTime::max()]() mutable {
    const MonotonicTime now = SystemClock().Now();
    if (interrupted()) cancel_at = std::min(cancel_at, now + std::chrono::seconds(1));
    return now >= cancel_at;
  };
  return of_call;
}

client::Error Session::Call(const google::protobuf::Message& request, google::protobuf::Message* response,
                            const client::CallOptions& options_of_call) {
  return client().Call(request, response, Interruptible(options_of_call));
}

}  // namespace flotilla::cli
