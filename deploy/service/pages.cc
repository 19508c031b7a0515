#include "deploy/service/pages.h"

#include <algorithm>

namespace flotilla::http {
namespace {

constexpr std::string_view kPaths =
    "/metrics          metrics in the Prometheus text format\n"
    "/healthz          200 while the process is alive\n"
    "/readyz           200 when the node can serve, else 503\n"
    "/readyz?verbose   the same, check by check\n"
    "/readyz/caught-up 200 once the node has caught up after its start, else 503\n";

std::string Line(const ReadinessCheck& check) { return check.name + ": " + (check.ok ? "ok" : "not ok: " + check.reason) + "\n"; }

}  // namespace

Page Pages::Answer(std::string_view method, std::string_view path, bool verbose) const {
  if (method != "GET" && method != "HEAD") {
    return {.status = 405, .body = "this port is read-only; use GET or HEAD\n", .allow = "GET, HEAD"};
  }
  if (path == "/metrics") return Metrics();
  if (path == "/healthz") return {.body = "ok\n"};
  if (path == "/readyz") return Readiness(&ReadinessSource::Checks, verbose);
  if (path == "/readyz/caught-up") return Readiness(&ReadinessSource::CatchUpChecks, verbose);
  return {.status = 404, .body = "there is no such page; there are\n\n" + std::string(kPaths)};
}

Page Pages::Metrics() const {
  MetricWriter writer;
  for (MetricSource* source : metrics_) source->Collect(writer);
  return {.content_type = "text/plain; version=0.0.4; charset=utf-8", .body = writer.Text()};
}

Page Pages::Readiness(ChecksOf checks_of, bool verbose) const {
  bool ready = true;
  std::string all;
  std::string failed;
  for (ReadinessSource* source : readiness_) {
    for (const ReadinessCheck& check : (source->*checks_of)()) {
      all += Line(check);
      if (!check.ok) failed += Line(check);
      ready = ready && check.ok;
    }
  }
  const std::string details = verbose ? all : failed;
  return {.status = ready ? 200 : 503, .body = std::string(ready ? "ready\n" : "not ready\n") + details};
}

}  // namespace flotilla::http
