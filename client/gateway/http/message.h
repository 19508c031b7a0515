// HTTP requests and responses, independent of sockets and of the parser.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "client/cpp/error.h"
#include "client/gateway/net/task.h"
#include "deploy/service/address.h"
#include "storage/base/bytes.h"

namespace flotilla::gateway::web {

// A header or a query parameter.
struct Field {
  std::string name;
  std::string value;
};

// The value of the first field with this name.
std::optional<std::string_view> FindField(const std::vector<Field>& fields, std::string_view name);

struct Request {
  std::string method;
  // Path and query, as they were sent.
  std::string target;
  // Names are in lower case.
  std::vector<Field> headers;
  Bytes body;
  config::Address peer;
  // Socket::peer_names.
  std::vector<std::string> certificate_names;
};

// A request's target after percent-decoding. The path is split first, so a segment may contain a slash.
struct Target {
  std::vector<std::string> segments;
  std::vector<Field> parameters;
};
// "+" is a space in the query only. INVALID_ARGUMENT: a malformed escape.
client::Result<Target> ParseTarget(std::string_view target);
// Escapes all but letters, digits and "-._~".
std::string PercentEncode(std::string_view bytes);
// "application/json" for "Application/JSON; charset=utf-8". Empty: the request has no Content-Type.
std::string MediaTypeOf(const Request& request);

// `text` as a JSON string, with its quotes. If `text` is not UTF-8, its bytes beyond ASCII become U+FFFD.
std::string JsonString(std::string_view text);

struct Response {
  int status = 200;
  std::string content_type;
  // Without Content-Length, Transfer-Encoding and Connection, which the writer adds.
  std::vector<Field> headers;
  Bytes body;
};

// Takes the response to one request: either one Send, or one Begin and any number of Writes. Each returns false once the client is gone.
class ResponseWriter {
 public:
  virtual ~ResponseWriter() = default;
  virtual Task<bool> Send(Response response) = 0;
  // Starts a response of unknown length with `response.body`. It ends when the route returns.
  virtual Task<bool> Begin(Response response) = 0;
  // Waits until the socket has taken the bytes.
  virtual Task<bool> Write(Bytes bytes) = 0;
};

}  // namespace flotilla::gateway::web
