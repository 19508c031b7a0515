#include "client/gateway/http/origin.h"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <vector>

#include "client/text/text.h"

namespace flotilla::gateway::web {
namespace {

bool IsListed(const std::vector<std::string>& list, std::string_view item) { return std::ranges::find(list, item) != list.end(); }

// "a" for "a:80", and "::1" for "[::1]:80".
std::string_view HostOfAuthority(std::string_view authority) {
  const size_t colon = authority.rfind(':');
  if (colon != std::string_view::npos && authority.find_first_not_of("0123456789", colon + 1) == std::string_view::npos) {
    authority = authority.substr(0, colon);
  }
  if (authority.starts_with('[') && authority.ends_with(']')) return authority.substr(1, authority.size() - 2);
  return authority;
}

// An origin omits its scheme's default port, which a proxy may add to Host.
bool OriginMatchesHost(std::string_view origin, std::string_view host) {
  const std::string lower = cli::LowerCase(std::string(host));
  const std::string plain = "http://" + lower;
  const std::string secure = "https://" + lower;
  return origin == plain || origin == secure || std::string(origin) + ":80" == plain || std::string(origin) + ":443" == secure;
}

}  // namespace

std::optional<std::string> CanonicalIp(std::string_view text) {
  constexpr std::string_view kMappedIpv4 = "::ffff:";
  if (text.contains('\0')) return std::nullopt;
  const int family = text.contains(':') ? AF_INET6 : AF_INET;
  in6_addr address{};
  if (::inet_pton(family, std::string(text).c_str(), &address) != 1) return std::nullopt;
  std::array<char, INET6_ADDRSTRLEN> buffer{};
  ::inet_ntop(family, &address, buffer.data(), buffer.size());
  std::string_view canonical = buffer.data();
  if (canonical.starts_with(kMappedIpv4) && canonical.contains('.')) canonical.remove_prefix(kMappedIpv4.size());
  return std::string(canonical);
}

client::Error CheckHost(const Request& request, const Settings& settings) {
  // Only HTTP/1.0 may omit it, which no browser speaks.
  const std::optional<std::string_view> header = FindField(request.headers, "host");
  if (!header) return {};
  const std::string host = cli::LowerCase(std::string(HostOfAuthority(*header)));
  if (host == "localhost" || IsListed(settings.hosts, host) || CanonicalIp(host)) return {};
  return client::Error(client::ErrorCode::kPermissionDenied, "HOST_NOT_ALLOWED", client::Retry::kNever,
                       "the host \"" + cli::Excerpt(host) + "\" is not localhost, an IP address, or in http.hosts");
}

client::Error CheckOrigin(const Request& request, const Settings& settings) {
  if (CorsOriginOf(request, settings)) return {};
  const std::optional<std::string_view> origin = FindField(request.headers, "origin");
  const std::optional<std::string_view> site = FindField(request.headers, "sec-fetch-site");
  if (site && (*site == "same-origin" || *site == "none")) return {};
  if (!site && (!origin || OriginMatchesHost(*origin, FindField(request.headers, "host").value_or("")))) return {};
  const std::string page = origin ? "a page of " + cli::Excerpt(*origin) : std::string("a page of another site");
  return client::Error(client::ErrorCode::kPermissionDenied, "ORIGIN_NOT_ALLOWED", client::Retry::kNever,
                       page + " made the request, and its origin is not in http.cors_origins");
}

std::optional<std::string_view> CorsOriginOf(const Request& request, const Settings& settings) {
  const std::optional<std::string_view> origin = FindField(request.headers, "origin");
  return origin && IsListed(settings.cors_origins, *origin) ? origin : std::nullopt;
}

std::string ClientAddressOf(const Request& request, const Settings& settings) {
  if (!IsListed(settings.trusted_proxies, request.peer.host)) return config::ToString(request.peer);
  // The proxy adds the last entry. The client can write all the others.
  std::string_view last;
  for (const Field& header : request.headers) {
    if (header.name == "x-forwarded-for") last = header.value;
  }
  const std::string entry = cli::TrimSpace(last.substr(last.rfind(',') + 1));
  std::optional<std::string> ip = CanonicalIp(entry);
  if (!ip) ip = CanonicalIp(HostOfAuthority(entry));
  return config::ToString(ip ? config::Address{.host = *ip, .port = 0} : request.peer);
}

}  // namespace flotilla::gateway::web
