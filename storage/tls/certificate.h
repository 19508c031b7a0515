// Parsing and checking X.509 certificates.
//
//   Result<std::vector<Certificate>> found = ParseCertificates(pem);
//   if (found.ok() && found->front().end_s < now_s) ...
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "storage/base/status.h"

namespace flotilla::tls {

// Every node certificate carries this name besides its host names. Clients and nodes verify it, whichever address they connect to. It also
// distinguishes nodes from clients.
inline constexpr std::string_view kNodeName = "flotilla.internal";

struct Certificate {
  // The common name, or the whole subject if there is none. Control characters are escaped, here and below.
  std::string name;
  std::string issuer;
  std::string serial;
  // Host names and addresses that it is for.
  std::vector<std::string> hosts;
  // Seconds since 1970.
  int64_t begin_s = 0;
  int64_t end_s = 0;
  // A CA certificate.
  bool is_authority = false;
  bool for_servers = false;
  bool for_clients = false;

  bool IsNode() const;
};

// All certificates of a PEM text, in order; at least one. Here and below, an INVALID_ARGUMENT message is phrased to follow the file name:
// "holds no certificate".
Result<std::vector<Certificate>> ParseCertificates(const std::string& pem);
// Whether `key` belongs to the first certificate.
Status CheckKey(const std::string& certificates, const std::string& key);
// Whether the first certificate was issued by one of `authorities`, possibly through intermediates in `certificates`. Ignores validity
// periods.
Status CheckIssuer(const std::string& certificates, const std::string& authorities);

// "2028-12-20", in UTC.
std::string DateText(int64_t unix_s);

}  // namespace flotilla::tls
