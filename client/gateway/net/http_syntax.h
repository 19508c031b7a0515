// The parts of HTTP that the API's listener and the metrics listener share. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace flotilla::gateway {

// The value of a Date header: "Sat, 31 Jan 2026 12:00:00 GMT".
std::string HttpDate(int64_t unix_ms);

struct AbsoluteTarget {
  std::string authority;
  // Path and query. Begins with a slash.
  std::string target;
};
// Splits a request target in absolute form, such as "http://host:9653/path?query" (RFC 9112, 3.2.2). Nothing: it has another form.
std::optional<AbsoluteTarget> SplitAbsoluteTarget(std::string_view target);

}  // namespace flotilla::gateway
