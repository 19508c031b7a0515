#include "client/gateway/http/unary_route.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <google/protobuf/stubs/logging.h>
#include <google/protobuf/util/json_util.h>

#include <algorithm>
#include <array>
#include <memory>
#include <utility>
#include <vector>

#include "client/cpp/wire_walk.h"
#include "client/gateway/http/charset.h"
#include "client/gateway/http/errors.h"
#include "client/gateway/schemas/validation.h"
#include "client/text/text.h"
#include "storage/base/text.h"

namespace flotilla::gateway::web {
namespace {

using ProtoMessage = google::protobuf::Message;

constexpr std::string_view kConnectJson = "application/json";
constexpr std::string_view kConnectProto = "application/proto";
constexpr std::chrono::milliseconds kCallTimeoutMax = std::chrono::seconds(120);
// A response up to this size is sent even when the response memory is overdrawn.
constexpr size_t kSmallResponseBytes = size_t{64} << 10;
// Parsing blocks the event loop, and a field of two bytes can take a hundred in memory.
constexpr size_t kCallFieldsMax = 250'000;

std::unique_ptr<ProtoMessage> NewMessage(const google::protobuf::Descriptor* type) {
  return std::unique_ptr<ProtoMessage>(google::protobuf::MessageFactory::generated_factory()->GetPrototype(type)->New());
}

bool IsStreamingMethod(const ApiMethod& method) { return method.client_streaming() || method.server_streaming(); }

// Its client does not read the body of an HTTP error, and would report only "unknown".
bool IsConnectStream(const ApiMethod& method, std::string_view media_type) {
  return IsStreamingMethod(method) && (media_type == "application/connect+json" || media_type == "application/connect+proto");
}

client::Error CheckCall(const Context& context, const ApiMethod& method, const std::string& media_type) {
  if (!IsServed(method)) {
    return client::Error(
        client::ErrorCode::kUnimplemented, "UNSUPPORTED", client::Retry::kNever,
        method.name() + (IsStreamingMethod(method) ? " is a streaming method; use gRPC" : " is for gateways; use LoginService/Login"));
  }
  if (context.request.method != "POST") return MethodNotAllowed(context.request, "POST");
  if (!context.target.parameters.empty()) return BadRequest("a call takes no URL parameters; send its fields in the body");
  if (media_type == kConnectJson || media_type == kConnectProto) return {};
  const std::string problem =
      media_type.empty() ? "the request has no Content-Type" : "the Content-Type is \"" + cli::Excerpt(media_type) + "\"";
  return client::Error(client::ErrorCode::kInvalidArgument, "UNSUPPORTED_MEDIA_TYPE", client::Retry::kNever,
                       problem + "; use application/json or application/proto");
}

// Members and array elements. An empty object or array counts as one more. Protobuf's parser also takes strings in single quotes.
size_t CountJsonFields(std::string_view body) {
  size_t fields = 0;
  char quote = 0;  // of the open string
  for (size_t i = 0; i < body.size(); ++i) {
    const char c = body[i];
    if (c == '\\') ++i;
    else if (quote != 0) quote = c == quote ? '\0' : quote;
    else if (c == '"' || c == '\'') quote = c;
    else if (c == ',' || c == '{' || c == '[') ++fields;
  }
  return fields;
}

// Stops above kCallFieldsMax. Nothing: the body is malformed.
std::optional<size_t> CountProtoFields(std::string_view body, const google::protobuf::Descriptor* type) {
  size_t fields = 0;
  std::vector<std::pair<std::string_view, const google::protobuf::Descriptor*>> messages = {{body, type}};
  while (!messages.empty()) {
    const auto [bytes, descriptor] = messages.back();
    messages.pop_back();
    client::WireWalk walk(bytes);
    while (walk.Next()) {
      const google::protobuf::FieldDescriptor* field = descriptor->FindFieldByNumber(static_cast<int>(walk.field()));
      const bool has_content = walk.is_bytes() && field != nullptr;
      if (has_content && field->message_type() != nullptr) messages.emplace_back(walk.bytes(), field->message_type());
      // The API packs only varints, whose last byte is below 0x80.
      const auto ends_varint = [](char c) { return static_cast<unsigned char>(c) < 0x80; };
      if (has_content && field->is_packable()) fields += static_cast<size_t>(std::ranges::count_if(walk.bytes(), ends_varint));
      if (++fields > kCallFieldsMax) return fields;
    }
    if (!walk.ok()) return std::nullopt;
  }
  return fields;
}

client::Error ParseCall(std::string_view body, bool json, ProtoMessage& call) {
  const std::optional<size_t> count = json ? CountJsonFields(body) : CountProtoFields(body, call.GetDescriptor());
  if (count.value_or(0) > kCallFieldsMax) {
    return client::Error(client::ErrorCode::kInvalidArgument, "REQUEST_TOO_LARGE", client::Retry::kNever,
                         "a request has at most " + std::to_string(kCallFieldsMax) + " fields and list items; send several requests");
  }
  // Protobuf would log every string that is not UTF-8.
  const google::protobuf::LogSilencer silencer;
  if (!json) {
    if (count && call.ParseFromArray(body.data(), static_cast<int>(body.size()))) return {};
    return BadRequest("the body does not decode as " + call.GetTypeName());
  }
  if (body.starts_with("\xEF\xBB\xBF")) body.remove_prefix(3);
  const size_t first = body.find_first_not_of(" \t\r\n");
  if (first == std::string_view::npos) return {};
  if (body[first] != '{') return BadRequest("the body must be a JSON object in UTF-8: " + cli::Excerpt(body));
  const auto status = google::protobuf::util::JsonStringToMessage({body.data(), body.size()}, &call);
  if (status.ok()) return {};
  const google::protobuf::Descriptor& type = *call.GetDescriptor();
  std::string fields;
  for (int i = 0; i < type.field_count(); ++i) fields.append(i == 0 ? "" : ", ").append(type.field(i)->json_name());
  const std::string problem(status.message());
  return BadRequest("the body is not a valid " + type.full_name() + " (" + cli::Excerpt(problem.substr(0, problem.find('\n')), 300) +
                    "); its fields are: " + (fields.empty() ? "none" : fields));
}

client::Error ParseJsonCall(const Request& request, const Settings& settings, ProtoMessage& call) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Charset charset, CharsetOf(request));
  const client::Result<Bytes> text = ConvertToUtf8(request.body, charset, settings.body_bytes_max);
  return text.ok() ? ParseCall(text->view(), /*json=*/true, call) : text.error();
}

// How long the node holds the call on purpose. The defaults of the API are short enough for CallOptions::timeout.
Duration RequestedWait(const ProtoMessage& call) {
  const google::protobuf::FieldDescriptor* field = call.GetDescriptor()->FindFieldByName("max_wait_ms");
  if (field == nullptr || field->type() != google::protobuf::FieldDescriptor::TYPE_INT32) return Duration::zero();
  const std::chrono::milliseconds wait(call.GetReflection()->GetInt32(call, field));
  return std::clamp(wait, std::chrono::milliseconds(0), kCallTimeoutMax);
}

client::Result<CallOptions> CallOptionsOf(const Request& request, const Settings& settings, const ProtoMessage& call) {
  CallOptions options{.timeout = settings.request_timeout, .wait = RequestedWait(call)};
  const std::optional<std::string_view> header = FindField(request.headers, "connect-timeout-ms");
  if (!header) return options;
  const std::string text(*header);
  const int64_t ms = ParseNumber<int64_t>(text).value_or(0);
  if (ms <= 0) {
    return BadRequest("Connect-Timeout-Ms is \"" + cli::Excerpt(text) + "\"; use a positive number of milliseconds");
  }
  const Duration total = std::min(std::chrono::milliseconds(ms), kCallTimeoutMax);
  options.wait = std::min(options.wait, total);
  options.timeout = total - options.wait;
  return options;
}

bool MayHaveLargeResponse(const ApiMethod& method) {
  const google::protobuf::Descriptor& type = *method.input_type();
  return std::ranges::any_of(std::array{"max_bytes", "max_records", "page_size"},
                             [&type](const char* name) { return type.FindFieldByName(name) != nullptr; });
}

client::Error ResponseMemoryFull(const Settings& settings) {
  return Overloaded("unread responses use all response memory", "http.response_memory", settings.response_memory_bytes);
}

// A call reserves nothing while it waits, because the size of its response is unknown and a long poll would hold the memory idle.
Task<client::Error> AwaitResponseMemory(const Services& services, std::stop_token stop) {
  const MonotonicTime deadline = services.loop.Now() + services.settings.request_timeout;
  const std::optional<MemoryBudget::Reservation> probe =
      co_await services.response_memory.Reserve(services.loop, kSmallResponseBytes, stop, deadline);
  co_return probe ? client::Error() : ResponseMemoryFull(services.settings);
}

client::Result<Bytes> ResponseJson(const ApiMethod& method, const client::Result<Bytes>& bytes) {
  const std::unique_ptr<ProtoMessage> response = NewMessage(method.output_type());
  client::Error error = ParseResponse(bytes, *response);
  if (!error.ok()) return error;
  return Bytes(ProtoJson(*response) + "\n");
}

}  // namespace

Task<client::Error> HandleUnaryCall(const Services& services, Context& context, const ApiMethod& method) {
  const Request& request = context.request;
  const std::string media_type = MediaTypeOf(request);
  const bool json = media_type == kConnectJson;
  std::unique_ptr<ProtoMessage> call = NewMessage(method.input_type());
  client::Error error = CheckCall(context, method, media_type);
  if (IsConnectStream(method, media_type)) {
    const Task<bool> refuse = context.writer.Send(EndOfStreamResponse(error, media_type));
    co_await refuse;
    co_return client::Error();
  }
  if (error.ok()) error = json ? ParseJsonCall(request, services.settings, *call) : ParseCall(request.body.view(), /*json=*/false, *call);
  if (!error.ok()) co_return error;
  const bool read_only = IsReadOnly(method, *call);
  if (services.settings.read_only && !read_only) co_return ReadOnly(method.name());
  const client::Result<CallOptions> parsed_options = CallOptionsOf(request, services.settings, *call);
  if (!parsed_options.ok()) co_return parsed_options.error();
  Caller& caller = context.caller;
  const ProtoMessage& parsed = *call;
  const client::Error refusal = co_await RefuseUnvalidatedWrites(services.backend, caller, parsed);
  if (!refusal.ok()) co_return refusal;
  RawRequest raw;
  raw.method = PathOf(method);
  raw.idempotent = read_only || IsIdempotent(method, *call);
  raw.pieces.push_back(json ? Bytes(call->SerializeAsString()) : request.body);
  call.reset();

  if (MayHaveLargeResponse(method)) {
    const client::Error full = co_await AwaitResponseMemory(services, caller.stop);
    if (!full.ok()) co_return full;
  }
  const CallOptions& options = *parsed_options;
  client::Result<Bytes> body = co_await services.backend.CallRaw(caller, raw, options);
  if (!body.ok()) co_return body.error();
  // Only the response of a read can be dropped: the client has to learn the outcome of a change.
  const bool overdrawn = services.response_memory.used_bytes() > services.settings.response_memory_bytes;
  if (overdrawn && read_only && body->size() > kSmallResponseBytes) co_return ResponseMemoryFull(services.settings);
  if (json) body = ResponseJson(method, body);
  if (!body.ok()) co_return body.error();

  const MemoryBudget::Reservation memory = services.response_memory.Take(body->size());
  const Task<bool> send = context.writer.Send({.content_type = media_type, .body = *std::move(body)});
  co_await send;
  co_return client::Error();
}

}  // namespace flotilla::gateway::web
