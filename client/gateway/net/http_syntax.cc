#include "client/gateway/net/http_syntax.h"

#include <strings.h>

#include <algorithm>
#include <array>
#include <ctime>

namespace flotilla::gateway {

// The programs run in the C locale, which has the English names.
std::string HttpDate(int64_t unix_ms) {
  const std::time_t seconds = unix_ms / 1000;
  std::tm parts{};
  gmtime_r(&seconds, &parts);
  std::array<char, 64> text{};
  return {text.data(), std::strftime(text.data(), text.size(), "%a, %d %b %Y %H:%M:%S GMT", &parts)};
}

std::optional<AbsoluteTarget> SplitAbsoluteTarget(std::string_view target) {
  const size_t scheme_end = target.find("://");
  if (scheme_end == std::string_view::npos) return std::nullopt;
  const std::string scheme(target.substr(0, scheme_end));
  if (::strcasecmp(scheme.c_str(), "http") != 0 && ::strcasecmp(scheme.c_str(), "https") != 0) return std::nullopt;
  target.remove_prefix(scheme_end + 3);
  const size_t path = std::min(target.find_first_of("/?"), target.size());
  const std::string rest(target.substr(path));
  return AbsoluteTarget{.authority = std::string(target.substr(0, path)), .target = rest.starts_with('/') ? rest : "/" + rest};
}

}  // namespace flotilla::gateway
