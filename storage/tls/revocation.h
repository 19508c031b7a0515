// Certificate revocation lists: standard X.509 CRLs, compatible with other tools.
//
//   Result<std::string> list = Revoke(authority, old_list, {certificate.serial}, now_s);
//
// A CRL never expires here: its nextUpdate is ignored, so a late CRL locks nobody out.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "storage/base/status.h"
#include "storage/tls/issue.h"

namespace flotilla::tls {

struct Revoked {
  std::string serial;  // as Certificate::serial
  int64_t since_s = 0;
};

// What the lists of a file name: any number of them in PEM, or one in DER. INVALID_ARGUMENT, to follow the file's name.
Result<std::vector<Revoked>> ParseRevocations(const std::string& lists);

// The CA's CRL `list` ("": none yet) with `serials` added, as PEM. Serials are hexadecimal, with or without colons. INVALID_ARGUMENT: a
// serial is malformed, or another CA signed the list.
Result<std::string> Revoke(const Issued& authority, const std::string& list, const std::vector<std::string>& serials, int64_t now_s);

}  // namespace flotilla::tls
