#include "client/gateway/http/errors.h"

#include <array>
#include <chrono>
#include <utility>

#include "client/text/text.h"
#include "deploy/service/values.h"
#include "flotilla/v1/errors.pb.h"
#include "storage/base/base64.h"
#include "storage/base/utf8.h"

namespace flotilla::gateway::web {
namespace {

struct ErrorRow {
  std::string_view name;
  int status = 0;  // 0: that of the code
  std::string_view hint;
};

constexpr std::string_view kRetryHint = "Retry after a pause. If it persists, run: flotilla cluster health";
constexpr std::string_view kUnknownOutcomeHint =
    "A read is safe to retry. A change may have been applied: retry it only if a duplicate does no harm.";
constexpr std::string_view kRequestHint = "Correct the request. GET /openapi.json describes every route.";
constexpr std::string_view kLogHint = "Check the nodes' logs, and run: flotilla cluster health";

// By gRPC code, with the names and statuses of the Connect protocol.
constexpr std::array<ErrorRow, 17> kCodeRows = {{
    {"unknown", 500, kLogHint},
    {"canceled", 499, kUnknownOutcomeHint},
    {"unknown", 500, kUnknownOutcomeHint},
    {"invalid_argument", 400, kRequestHint},
    {"deadline_exceeded", 504, kUnknownOutcomeHint},
    {"not_found", 404, "Check the name. It may have been deleted or have expired."},
    {"already_exists", 409, "Use the existing one, or choose another name."},
    {"permission_denied", 403, "Ask an administrator for the grant that the message names."},
    {"resource_exhausted", 429, "Retry after a pause, and send less at a time."},
    {"failed_precondition", 400, "Resolve the condition that the message names, then retry."},
    {"aborted", 409, "Read the current state, then retry."},
    {"out_of_range", 400, "Use a value in the range that the message names."},
    {"unimplemented", 501, "Check that the topic, the cluster's version and this route support the request."},
    {"internal", 500, kLogHint},
    {"unavailable", 503, kRetryHint},
    {"data_loss", 500, kLogHint},
    {"unauthenticated", 401, "Send an API key or a token (curl -H 'Authorization: Bearer KEY'), or a user and password (curl -u USER)."},
}};

constexpr auto kReasonRows = std::to_array<ErrorRow>({
    {"REQUEST_TOO_LARGE", 413, "Split the request, or raise the setting that the message names."},
    {"RECORD_TOO_LARGE", 413, "Send a smaller record, or raise the topic's record size limit."},
    {"HEADERS_TOO_LARGE", 431, "Send fewer headers or a shorter URL, or raise http.max_header_size."},
    {"REQUEST_TIMEOUT", 408, "Send the whole request without pauses, or raise http.request_timeout."},
    {"ROUTE_NOT_FOUND", 404, "GET /openapi.json lists the routes. Behind a proxy, check http.base_path."},
    {"METHOD_NOT_ALLOWED", 405, "Use a method from the Allow header."},
    {"UNSUPPORTED_MEDIA_TYPE", 415,
     "Send UTF-8 with a supported Content-Type. For a call with curl, add: -H 'Content-Type: application/json'"},
    {"LINK_REQUIRED", 401, "Open the link that `flotilla console` prints. For scripts, run flotilla-gateway --http."},
    {"READ_ONLY", 403, "Use a gateway that runs without --read-only, or the CLI."},
    {"HOST_NOT_ALLOWED", 403, "Add the host name to the gateway's http.hosts."},
    {"ORIGIN_NOT_ALLOWED", 403, "Add the origin to the gateway's http.cors_origins. A proxy must pass on the Host header."},
    {"KEY_NOT_FOUND", 404, "The key was never written, or a tombstone deleted it. Percent-encode special characters."},
    {"RECORD_NOT_FOUND", 404, "Retention or compaction may have deleted the record. See the offsets: flotilla partition list TOPIC"},
    {"INVALID_RECORD", 0, "Compare the record with its schema: flotilla schema get SUBJECT"},
    {"SUBJECT_NOT_FOUND", 0, "List the subjects: flotilla schema list"},
    {"TOPIC_NOT_FOUND", 0, "Create it: flotilla topic create NAME"},
    {"TOPIC_EXISTS", 0, "Use the existing topic, or choose another name."},
    {"PARTITION_NOT_FOUND", 0, "List the partitions: flotilla partition list TOPIC"},
    {"CONSUMER_GROUP_NOT_FOUND", 0, "List the groups: flotilla group list"},
    {"CONSUMER_GROUP_ACTIVE", 0, "Stop the group's consumers, then retry."},
    {"QUEUE_NOT_FOUND", 0, "List the queues: flotilla queue list"},
    {"QUEUE_EXISTS", 0, "Use the existing queue with its order, or choose another name."},
    {"QUEUE_ACTIVE", 0, "Stop the queue's workers, then retry."},
    {"NO_LEADER", 0, "Retry after a pause. If it persists, run: flotilla partition list --leaderless"},
    {"NOT_INITIALIZED", 0, "Initialize the cluster: flotilla cluster init"},
    {"NOT_ENOUGH_NODES", 0, "List the nodes: flotilla node list"},
    {"UNREACHABLE", 0, "The gateway reaches no node. Check that the nodes run, and the gateway's cluster.brokers."},
    {"OVERLOADED", 0, "Retry after a pause. If it persists, raise the limit that the message names."},
    {"VERSION_MISMATCH", 0, "The value was changed concurrently. Read it again, then retry."},
    {"DISK_FULL", 0, "Free disk space or shorten the retention. See the disks: flotilla node list"},
    {"STORE_UNAVAILABLE", 0, "The records are in the object store. Retry, and see why it fails: flotilla cluster health"},
    {"OBJECT_DAMAGED", 0, "Put a copy of the object back, or read from after its offsets. Check the others: flotilla tier verify"},
});

// An error can carry metadata only with a reason of the nodes' catalogue, which has no METHOD_NOT_ALLOWED.
std::string_view HttpReasonOf(const client::Error& error) {
  return error.metadata().contains("allow") ? "METHOD_NOT_ALLOWED" : error.reason();
}

ErrorRow RowOf(const client::Error& error) {
  const auto code = static_cast<size_t>(error.code());
  ErrorRow row = kCodeRows[code < kCodeRows.size() ? code : 0];
  const std::string_view reason = HttpReasonOf(error);
  for (const ErrorRow& special : kReasonRows) {
    if (special.name != reason) continue;
    row.hint = special.hint;
    if (special.status != 0) row.status = special.status;
  }
  return row;
}

// The error as a flotilla.v1.Error in base64 without padding, as the Connect protocol has details.
std::string DetailOf(const client::Error& error) {
  v1::Error detail;
  detail.set_code(static_cast<int32_t>(error.code()));
  v1::ErrorReason reason = v1::ERROR_REASON_UNSPECIFIED;
  if (v1::ErrorReason_Parse("ERROR_REASON_" + std::string(error.reason()), &reason)) detail.set_reason(reason);
  detail.set_retry(v1::RETRY_IF_IDEMPOTENT);
  if (error.retry() == client::Retry::kSafe) detail.set_retry(v1::RETRY_SAFE);
  if (error.retry() == client::Retry::kNever) detail.set_retry(v1::RETRY_NEVER);
  if (IsUtf8(error.message())) detail.set_message(std::string(error.message()));
  for (const auto& [key, value] : error.metadata()) {
    if (IsUtf8(key) && IsUtf8(value)) (*detail.mutable_metadata())[key] = value;
  }
  detail.set_retry_after_ms(std::chrono::ceil<std::chrono::milliseconds>(error.retry_after()).count());
  const std::string text = ToBase64(detail.SerializeAsString());
  return text.substr(0, text.find('='));
}

std::string LimitText(std::string_view what, std::string_view setting, uint64_t limit) {
  const bool bytes = setting.ends_with("_size") || setting.ends_with("_memory");
  return std::string(what) + "; " + std::string(setting) + " is " + (bytes ? config::FormatSize(limit) : std::to_string(limit));
}

std::string PathExcerpt(const Request& request) {
  return cli::Excerpt(std::string_view(request.target).substr(0, request.target.find('?')));
}

}  // namespace

client::Error BadRequest(std::string message) {
  return client::Error(client::ErrorCode::kInvalidArgument, client::reasons::kInvalidArgument, client::Retry::kNever, std::move(message));
}

client::Error TooLarge(std::string_view what, std::string_view setting, uint64_t limit) {
  return client::Error(client::ErrorCode::kResourceExhausted, "REQUEST_TOO_LARGE", client::Retry::kNever, LimitText(what, setting, limit));
}

client::Error Overloaded(std::string_view what, std::string_view setting, uint64_t limit) {
  v1::Error error;
  error.set_code(static_cast<int32_t>(client::ErrorCode::kUnavailable));
  error.set_reason(v1::ERROR_REASON_OVERLOADED);
  error.set_retry(v1::RETRY_SAFE);
  error.set_message(LimitText(what, setting, limit));
  error.set_retry_after_ms(1'000);
  (*error.mutable_metadata())["limit"] = std::to_string(limit);
  return client::Error::From(error);
}

client::Error RouteNotFound(const Request& request, std::string_view advice) {
  return client::Error(client::ErrorCode::kNotFound, "ROUTE_NOT_FOUND", client::Retry::kNever,
                       "there is no route " + PathExcerpt(request) + (advice.empty() ? "" : "; ") + std::string(advice));
}

client::Error MethodNotAllowed(const Request& request, std::string_view allowed) {
  v1::Error error;
  error.set_code(static_cast<int32_t>(client::ErrorCode::kUnimplemented));
  error.set_reason(v1::ERROR_REASON_UNSUPPORTED);
  error.set_retry(v1::RETRY_NEVER);
  error.set_message(PathExcerpt(request) + " does not take " + cli::Excerpt(request.method) + "; use " + std::string(allowed));
  (*error.mutable_metadata())["allow"] = std::string(allowed);
  return client::Error::From(error);
}

client::Error Unauthenticated(std::string message) {
  return client::Error(client::ErrorCode::kUnauthenticated, "UNAUTHENTICATED", client::Retry::kNever, std::move(message));
}

client::Error ReadOnly(std::string_view what) {
  return client::Error(client::ErrorCode::kPermissionDenied, "READ_ONLY", client::Retry::kNever,
                       std::string(what) + " could change something, and this server is read-only (--read-only)");
}

int StatusOf(const client::Error& error) { return RowOf(error).status; }

std::string_view RetryName(client::Retry retry) {
  if (retry == client::Retry::kSafe) return "safe";
  return retry == client::Retry::kNever ? "never" : "if_idempotent";
}

std::string ErrorJson(const client::Error& error, std::string_view extra_members) {
  const ErrorRow row = RowOf(error);
  std::string metadata;
  for (const auto& [key, value] : error.metadata()) metadata += (metadata.empty() ? "" : ",") + JsonString(key) + ":" + JsonString(value);
  std::string json = "{\"code\":" + JsonString(row.name) + ",\"message\":" + JsonString(error.message());
  json += ",\"reason\":" + JsonString(HttpReasonOf(error)) + ",\"hint\":" + JsonString(row.hint);
  json += ",\"retry\":" + JsonString(RetryName(error.retry())) + ",\"metadata\":{" + metadata + "}";
  json += R"(,"details":[{"type":"flotilla.v1.Error","value":")" + DetailOf(error) + "\"}]";
  if (!extra_members.empty()) json.append(",").append(extra_members);
  return json + "}";
}

Response ErrorResponse(const client::Error& error, std::string_view extra_members) {
  Response response{.status = StatusOf(error), .content_type = "application/json", .body = Bytes(ErrorJson(error, extra_members) + "\n")};
  const auto seconds = std::chrono::ceil<std::chrono::seconds>(error.retry_after()).count();
  if (seconds > 0) response.headers.push_back({"Retry-After", std::to_string(seconds)});
  // Never Basic: a browser would remember the password, and send it with the requests of other sites.
  if (response.status == 401) response.headers.push_back({"WWW-Authenticate", "Bearer"});
  if (const std::optional<std::string> allowed = error.Metadata("allow")) response.headers.push_back({"Allow", *allowed});
  return response;
}

Response EndOfStreamResponse(const client::Error& error, std::string content_type) {
  constexpr char kEndOfStreamFlag = 2;
  const std::string json = "{\"error\":" + ErrorJson(error) + "}";
  std::string envelope(1, kEndOfStreamFlag);
  for (const unsigned shift : {24U, 16U, 8U, 0U}) envelope += static_cast<char>(json.size() >> shift);
  return {.content_type = std::move(content_type), .body = Bytes(envelope + json)};
}

}  // namespace flotilla::gateway::web
