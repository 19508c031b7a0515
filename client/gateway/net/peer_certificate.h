// Reads a client certificate that OpenSSL has verified.
#pragma once

#include <string>
#include <vector>

struct x509_st;

namespace flotilla::gateway {

std::string PemOf(x509_st* certificate);
// The names that a node would find in the certificate, with the prefixes "cn:", "subject:", "dns:", "uri:" and "email:".
std::vector<std::string> NamesIn(x509_st* certificate);

}  // namespace flotilla::gateway
