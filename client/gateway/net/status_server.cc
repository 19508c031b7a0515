#include "client/gateway/net/status_server.h"

#include <algorithm>
#include <span>
#include <sstream>
#include <string>
#include <vector>

#include "client/gateway/net/http_syntax.h"

namespace flotilla::gateway {
namespace {

constexpr size_t kHttpHeaderBytesMax = size_t{8} << 10;
constexpr Duration kHttpTimeout = std::chrono::seconds(10);

}  // namespace

std::string HttpResponseTo(const std::string& request, const http::Pages& pages, int64_t now_ms) {
  std::string method;
  std::string target;
  std::istringstream line(request.substr(0, request.find('\r')));
  line >> method >> target;
  if (const std::optional<AbsoluteTarget> absolute = SplitAbsoluteTarget(target)) target = absolute->target;
  const size_t query = std::min(target.find('?'), target.size());
  const http::Page page = pages.Answer(method, target.substr(0, query), target.find("verbose", query) != std::string::npos);
  std::ostringstream response;
  response << "HTTP/1.1 " << page.status << (page.status == 200 ? " OK" : " Error") << "\r\nContent-Type: " << page.content_type
           << "\r\nContent-Length: " << page.body.size() << "\r\nDate: " << HttpDate(now_ms) << "\r\nConnection: close\r\n";
  if (!page.allow.empty()) response << "Allow: " << page.allow << "\r\n";
  response << "\r\n";
  if (method != "HEAD") response << page.body;
  return response.str();
}

Task<void> StatusServer::Serve(Socket& socket, std::stop_token stop) {
  const MonotonicTime deadline = loop_.Now() + kHttpTimeout;
  std::string request(kHttpHeaderBytesMax, '\0');
  std::span<char> unfilled(request);
  while (request.find("\r\n\r\n") == std::string::npos) {
    if (unfilled.empty()) co_return;
    const ReadResult result = co_await socket.ReadSome(unfilled, stop, deadline);
    if (result.status != IoStatus::kOk) co_return;
    unfilled = unfilled.subspan(result.bytes);
  }
  const std::vector<Bytes> response(1, Bytes(HttpResponseTo(request, pages_, loop_.clock().WallMillis())));
  co_await socket.Write(response, stop, kHttpTimeout);
}

}  // namespace flotilla::gateway
