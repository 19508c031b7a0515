#include <google/protobuf/descriptor.h>
#include <google/protobuf/dynamic_message.h>
#include <google/protobuf/util/json_util.h>

#include <algorithm>
#include <memory>

#include "client/cli/commands.h"
#include "client/cli/exit_codes.h"
#include "client/cli/files.h"
#include "client/cli/reflection.h"
#include "client/cli/session.h"
#include "client/text/text_input.h"

namespace flotilla::cli {
namespace {

struct CallCommandOptions {
  std::string method;
  std::string data = "{}";
  bool list = false;
};

client::Error Usage(std::string message) {
  return client::Error(client::ErrorCode::kInvalidArgument, "USAGE", client::Retry::kNever, std::move(message));
}

client::Result<std::string> ReadData(Session& session, const std::string& data) {
  if (!data.starts_with('@')) return data;
  if (data == "@-") return TextInput(session.input(), {.json = true}).Rest();
  const std::string name = data.substr(1);
  InputFile file(name, [&session] { return session.interrupted(); });
  std::istream stream(&file);
  return TextInput({.in = stream, .name = name, .error = [&file] { return file.error(); }}, {.json = true}).Rest();
}

int List(Session& session, Reflection& reflection) {
  const auto services = reflection.Services();
  if (!services.ok()) return session.Fail(services.error());
  for (const std::string& service : *services) {
    const auto found = reflection.FindService(service);
    if (!found.ok() && found.error().code() == client::ErrorCode::kNotFound) {
      // Nodes of earlier versions do not describe gRPC's health service.
      session.Say(service + " does not describe its methods");
      continue;
    }
    if (!found.ok()) return session.Fail(found.error());
    for (int i = 0; i < (*found)->method_count(); ++i) {
      session.out() << service << "/" << (*found)->method(i)->name() << "\n";
    }
  }
  return kExitOk;
}

// "ClusterService" is "flotilla.v1.ClusterService", as long as there is no other one.
std::string WholeName(const std::string& service, Reflection& reflection) {
  if (service.find('.') != std::string::npos) return service;
  const auto services = reflection.Services();
  if (!services.ok()) return service;  // it fails again, and is told then
  const auto found =
      std::find_if(services->begin(), services->end(), [&](const std::string& whole) { return whole.ends_with("." + service); });
  return found == services->end() ? service : *found;
}

int Call(Session& session, const CallCommandOptions& options) {
  auto connected = ConnectAny(session);
  if (!connected.ok()) return session.Fail(connected.error());
  Reflection reflection(*connected, session.timeout());
  if (options.list || options.method.empty()) return List(session, reflection);

  const size_t slash = options.method.rfind('/');
  if (slash == std::string::npos) return session.Fail(Usage("'" + options.method + "' is not a method; write SERVICE/METHOD"));
  const auto service = reflection.FindService(WholeName(options.method.substr(0, slash), reflection));
  if (!service.ok()) return session.Fail(service.error());
  const auto* method = (*service)->FindMethodByName(options.method.substr(slash + 1));
  if (method == nullptr) {
    return session.Fail(Usage((*service)->full_name() + " has no method '" + options.method.substr(slash + 1) + "'; see call --list"));
  }
  google::protobuf::DynamicMessageFactory factory;
  const std::unique_ptr<google::protobuf::Message> request(factory.GetPrototype(method->input_type())->New());
  const auto data = ReadData(session, options.data);
  if (!data.ok()) return session.Fail(data.error());
  if (session.interrupted()) return kExitInterrupted;  // the request may not be whole
  if (const auto status = google::protobuf::util::JsonStringToMessage(*data, request.get()); !status.ok()) {
    return session.Fail(Usage("the JSON is not a valid " + method->input_type()->full_name() + ": " + status.ToString()));
  }
  const std::unique_ptr<google::protobuf::Message> answer(factory.GetPrototype(method->output_type())->New());
  const bool streaming = method->server_streaming();
  // What changes something is not given up because nobody reads the answer.
  const auto stop = [&session, streaming] { return streaming ? session.ShouldEnd() : session.interrupted(); };
  const client::Error error = Exchange(
      **connected, "/" + (*service)->full_name() + "/" + method->name(), request->SerializeAsString(),
      // A stream goes on for as long as its caller wants.
      streaming ? Duration::max() : session.timeout(),
      [&](const Bytes& bytes) {
        if (!answer->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return false;
        if (streaming) session.out() << ToJson(*answer, false) << std::endl;
        else session.PrintJson(*answer);
        return !stop();
      },
      stop);
  if (stop()) return kExitInterrupted;
  return error.ok() ? kExitOk : session.Fail(error);
}

}  // namespace

void AddCallCommand(Command app, Session& session) {
  const Command command = app.AddCommand("call", "Call any gRPC method of a broker with a JSON request");
  auto options = std::make_shared<CallCommandOptions>();
  command.AddOption("METHOD", options->method, "SERVICE/METHOD, such as ClusterService/GetHealth; default: list the methods");
  command.AddOption("-d,--data", options->data, "The request as JSON; @FILE reads it from a file, @- from standard input");
  command.AddFlag("--list", options->list, "List all methods");
  command.OnParsed([&session, options] { session.action = [&session, options] { return Call(session, *options); }; });
}

}  // namespace flotilla::cli
