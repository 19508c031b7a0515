// Creates a CA and issues certificates: ECDSA on P-256, for users without their own PKI.
//
//   const Issued authority = MakeAuthority("orders", {.now_s = now, .days = kAuthorityDays});
//   Result<Issued> node = MakeCertificate(authority, {.name = "n1", .is_node = true, .hosts = {"10.0.0.1"}}, {.now_s = now, .days =
//   kDays});
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "storage/base/status.h"

namespace flotilla::tls {

inline constexpr int kAuthorityDays = 10 * 365;
// The default validity: long enough that renewal is rare, short enough that operators remember the procedure.
inline constexpr int kDays = 2 * 365;
inline constexpr int kDaysMax = 100 * 365;

// PEM.
struct Issued {
  std::string certificate;
  std::string key;
};

struct Subject {
  std::string name;
  // For the ports of a node, and to call other nodes; otherwise for clients.
  bool is_node = false;
  // Further names and addresses of its machine.
  std::vector<std::string> hosts = {};
  // For a listener that is no node, such as a gateway's. It cannot authenticate a client.
  bool is_server = false;
};

struct Validity {
  int64_t now_s = 0;
  int days = 0;  // 1 to kDaysMax
};

// INVALID_ARGUMENT: the name is not valid for a certificate and its files, or for a host. The message states the valid form.
Status CheckName(const std::string& name);
Status CheckHost(const std::string& host);

// `name` passes CheckName.
Issued MakeAuthority(const std::string& name, const Validity& validity);
// The certificate expires no later than its CA. INVALID_ARGUMENT: the issuer has expired or is not a CA, or a name is invalid.
Result<Issued> MakeCertificate(const Issued& authority, const Subject& subject, const Validity& validity);

}  // namespace flotilla::tls
