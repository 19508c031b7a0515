#include "client/gateway/http/request_parser.h"

#include <algorithm>
#include <boost/beast/http/basic_parser.hpp>
#include <limits>
#include <string_view>
#include <utility>

#include "client/gateway/http/errors.h"
#include "client/gateway/net/http_syntax.h"
#include "client/text/text.h"
#include "deploy/service/values.h"

namespace flotilla::gateway::web {
namespace {

namespace beast = boost::beast;

// A field costs more memory than its bytes, and looking one up is linear.
constexpr size_t kHeaderCountMax = 200;
constexpr size_t kBodyGrowthBytesMax = size_t{64} << 10;

client::Error HeadersTooLarge(std::string message) {
  return client::Error(client::ErrorCode::kResourceExhausted, "HEADERS_TOO_LARGE", client::Retry::kNever, std::move(message));
}

}  // namespace

struct RequestParser::State final : beast::http::basic_parser<true> {
  explicit State(const Settings& limits) : settings(limits) {
    // Beast's limits depend on how the input is split, so Feed has its own.
    header_limit(std::numeric_limits<uint32_t>::max());
    body_limit(std::numeric_limits<uint64_t>::max());
  }

  void on_request_impl(beast::http::verb /*verb*/, beast::string_view method, beast::string_view target, int version,
                       beast::error_code& /*error*/) override {
    request.method.assign(method.data(), method.size());
    request.target.assign(target.data(), target.size());
    framing.http_1_0 = version < 11;
  }
  // Trailers are dropped.
  void on_field_impl(beast::http::field /*field*/, beast::string_view name, beast::string_view value,
                     beast::error_code& /*error*/) override {
    if (has_head || request.headers.size() > kHeaderCountMax) return;
    request.headers.push_back({cli::LowerCase(std::string(name.data(), name.size())), std::string(value.data(), value.size())});
  }
  void on_header_impl(beast::error_code& /*error*/) override { has_head = true; }
  size_t on_body_impl(beast::string_view piece, beast::error_code& /*error*/) override {
    // Doubling would take more memory than the connection has reserved.
    if (body.size() >= kBodyGrowthBytesMax && framing.body_bytes) body.reserve(*framing.body_bytes);
    body.append(piece.data(), piece.size());
    return piece.size();
  }
  size_t on_chunk_body_impl(uint64_t /*remaining*/, beast::string_view piece, beast::error_code& error) override {
    return on_body_impl(piece, error);
  }
  void on_response_impl(int /*status*/, beast::string_view /*reason*/, int /*version*/, beast::error_code& /*error*/) override {}
  void on_body_init_impl(const boost::optional<uint64_t>& /*length*/, beast::error_code& /*error*/) override {}
  void on_chunk_header_impl(uint64_t /*size*/, beast::string_view /*extensions*/, beast::error_code& /*error*/) override {}
  void on_finish_impl(beast::error_code& /*error*/) override {}

  size_t CountHeaders(std::string_view name) const { return static_cast<size_t>(std::ranges::count(request.headers, name, &Field::name)); }

  client::Error BodyTooLarge() const { return TooLarge("the request's body is too large", "http.max_body_size", settings.body_bytes_max); }

  // Refuses what a proxy in front could read in another way.
  client::Error AcceptHead() {
    if (request.headers.size() > kHeaderCountMax) {
      return HeadersTooLarge("a request may have at most " + std::to_string(kHeaderCountMax) + " headers");
    }
    for (const std::string_view name : {"host", "origin", "authorization", "transfer-encoding"}) {
      if (CountHeaders(name) > 1) return BadRequest("the request has more than one " + std::string(name) + " header");
    }
    // Hand-written health checks omit it.
    const bool needs_host = !framing.http_1_0 && settings.status_pages == nullptr;
    if (needs_host && CountHeaders("host") == 0) return BadRequest("an HTTP/1.1 request needs a Host header");
    if (std::optional<AbsoluteTarget> absolute = SplitAbsoluteTarget(request.target)) {
      if (absolute->authority.empty() || absolute->authority.contains('@')) {
        return BadRequest("a request target in absolute form needs a host, and must not have a user or password");
      }
      // The target's authority overrides the Host header.
      std::erase_if(request.headers, [](const Field& header) { return header.name == "host"; });
      request.headers.push_back({"host", std::move(absolute->authority)});
      request.target = std::move(absolute->target);
    }
    const std::optional<std::string_view> coding = FindField(request.headers, "transfer-encoding");
    if (coding && (framing.http_1_0 || cli::LowerCase(std::string(*coding)) != "chunked")) {
      return client::Error(client::ErrorCode::kUnimplemented, "UNSUPPORTED", client::Retry::kNever,
                           "the only supported Transfer-Encoding is chunked, in HTTP/1.1");
    }
    framing.keep_alive = keep_alive() && settings.status_pages == nullptr;  // idle probes would use up its few connections
    const std::string expectation(FindField(request.headers, "expect").value_or(""));
    framing.expects_continue = !framing.http_1_0 && cli::LowerCase(expectation) == "100-continue";
    if (chunked()) framing.body_bytes.reset();
    else framing.body_bytes = content_length().value_or(0);
    return framing.body_bytes.value_or(0) > settings.body_bytes_max ? BodyTooLarge() : client::Error();
  }

  const Settings& settings;
  Request request;
  Framing framing;
  std::string body;
  bool has_head = false;
  size_t head_bytes = 0;
};

RequestParser::RequestParser(const Settings& settings) : state_(std::make_unique<State>(settings)) {}
RequestParser::~RequestParser() = default;

client::Error RequestParser::Feed(std::string& input) {
  State& state = *state_;
  const bool in_head = !state.has_head;
  // Some clients end a body with an empty line.
  size_t used = state.got_some() ? 0 : std::min(input.find_first_not_of("\r\n"), input.size());
  bool needs_more = false;
  while (used < input.size() && !needs_more && !done() && in_head != state.has_head) {
    beast::error_code error;
    used += state.put(boost::asio::const_buffer(input.data() + used, input.size() - used), error);
    needs_more = error == beast::http::error::need_more;
    if (error && !needs_more) return BadRequest("the request is not valid HTTP/1.1: " + error.message());
  }
  input.erase(0, used);

  // An incomplete chunk header or trailer waits in `input`, and has the limit of a head.
  if (in_head) state.head_bytes += used;
  if ((in_head ? state.head_bytes : 0) + (needs_more ? input.size() : 0) > state.settings.header_bytes_max) {
    return HeadersTooLarge("the request's URL and headers are too large; http.max_header_size is " +
                           config::FormatSize(state.settings.header_bytes_max));
  }
  if (in_head) return state.has_head ? state.AcceptHead() : client::Error();
  if (state.body.size() > state.settings.body_bytes_max) return state.BodyTooLarge();
  if (done() && !state.body.empty()) state.request.body = Bytes(std::exchange(state.body, std::string()));
  return {};
}

bool RequestParser::has_head() const { return state_->has_head; }
bool RequestParser::done() const { return state_->is_done(); }
const Framing& RequestParser::framing() const { return state_->framing; }
size_t RequestParser::received_body_bytes() const { return state_->body.size() + state_->request.body.size(); }
Request& RequestParser::request() { return state_->request; }

}  // namespace flotilla::gateway::web
