// Parses one HTTP/1.0 or HTTP/1.1 request, from pieces of any size. Pure. request_parser.cc is the only file that includes Boost.Beast.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "client/gateway/http/message.h"
#include "client/gateway/http/settings.h"

namespace flotilla::gateway::web {

// What the head of a request says about its connection and its body.
struct Framing {
  bool http_1_0 = false;
  bool keep_alive = false;
  bool expects_continue = false;
  // Nothing: the body is chunked.
  std::optional<uint64_t> body_bytes = 0;
};

class RequestParser {
 public:
  // `settings` outlives the parser.
  explicit RequestParser(const Settings& settings);
  ~RequestParser();

  // Removes from the front of `input` what it can parse. A call ends at the end of the head, and at the end of the request.
  // Fails with status 400, 413, 431 or 501. The connection is unusable then.
  client::Error Feed(std::string& input);

  bool has_head() const;
  bool done() const;
  // After has_head().
  const Framing& framing() const;
  size_t received_body_bytes() const;
  // What has been parsed. It gets its body when the parser is done.
  Request& request();

 private:
  struct State;
  const std::unique_ptr<State> state_;
};

}  // namespace flotilla::gateway::web
