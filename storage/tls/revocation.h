// Lists of certificates that an authority has taken back: X.509 CRLs, which other tools read and write, too.
//
//   Result<std::string> list = Revoke(authority, old_list, {certificate.serial}, now_s);
//
// A list does not go out of date here: its "next update" is not looked at, so a late list locks nobody out.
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

// The authority's `list` ("": it has none yet) with `serials` in it, PEM. Serials are hexadecimal, with or without colons.
// INVALID_ARGUMENT: a serial is none, or the list is not this authority's.
Result<std::string> Revoke(const Issued& authority, const std::string& list, const std::vector<std::string>& serials, int64_t now_s);

}  // namespace flotilla::tls
