#include "client/gateway/http/console/static_routes.h"

#include <optional>
#include <string_view>
#include <utility>

#include "client/gateway/http/console/console_files.h"
#include "client/gateway/http/errors.h"
#include "client/gateway/http/openapi.h"
#include "storage/base/base64.h"
#include "storage/tls/digests.h"

namespace flotilla::gateway::web {
namespace {

constexpr std::string_view kOpenApiFile = "openapi.json";

std::string StaticFileNameOf(const Target& target) {
  if (target.segments.size() > 1) return "";
  return target.segments.empty() || target.segments.front().empty() ? "index.html" : target.segments.front();
}

// Allows the console's own files, and the one inline script of index.html by its hash.
std::string ConsolePolicy() {
  constexpr std::string_view kOpeningTag = "<script>";
  const std::string_view html = FindConsoleFile("index.html")->content;
  const size_t tag = html.find(kOpeningTag);
  CHECK_NE(tag, std::string_view::npos) << "index.html has no inline script";
  const size_t start = tag + kOpeningTag.size();
  const std::string hash = ToBase64(tls::Sha256(html.substr(start, html.find("</script>", start) - start)));
  return "default-src 'none'; script-src 'self' 'sha256-" + hash +
         "'; style-src 'self'; img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
}

Response StaticResponse(const std::string& name) {
  Response response;
  if (const std::optional<ConsoleFile> file = FindConsoleFile(name)) {
    response.content_type = file->content_type;
    response.body = Bytes::Static(file->content);
    response.headers.push_back({"Content-Security-Policy", ConsolePolicy()});
  } else {
    response.content_type = "application/json";
    response.body = Bytes(OpenApiDocument());
  }
  response.headers.push_back({"ETag", "\"" + ToBase64(tls::Sha256(response.body.view()).substr(0, 12)) + "\""});
  response.headers.push_back({"Cache-Control", "no-cache"});
  return response;
}

}  // namespace

bool StaticRoutes::IsConsoleFile(const Target& target) { return FindConsoleFile(StaticFileNameOf(target)).has_value(); }

bool StaticRoutes::IsOpenApi(const Target& target) { return StaticFileNameOf(target) == kOpenApiFile; }

client::Result<Response> StaticRoutes::Serve(const Request& request, const Target& target) {
  if (request.method != "GET" && request.method != "HEAD") return MethodNotAllowed(request, "GET, HEAD");
  const auto [entry, inserted] = responses_.try_emplace(StaticFileNameOf(target));
  if (inserted) entry->second = StaticResponse(entry->first);
  Response response = entry->second;
  // A proxy that compresses makes the tag weak, so it is searched for.
  if (FindField(request.headers, "if-none-match").value_or("").find(*FindField(response.headers, "ETag")) != std::string_view::npos) {
    response.status = 304;
    response.body = Bytes();
  }
  return response;
}

}  // namespace flotilla::gateway::web
