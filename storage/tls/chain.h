// Checks a certificate chain in advance for what a TLS handshake requires.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "storage/tls/key_files.h"

namespace flotilla::tls {

struct CheckedChain {
  // The earliest expiry of a certificate in the chain, in seconds since 1970.
  int64_t end_s = 0;
  std::vector<KeyProblem> problems;
};

struct ChainText {
  // PEM that has been parsed before: a certificate, then perhaps intermediate authorities.
  std::string certificates;
  // The same, or "". The chain ends at one of them if it can: a server's may belong to a public authority instead.
  std::string authorities;
};

// Checks the key size and signature of every certificate in the chain, and the validity period and purpose of its authorities.
CheckedChain CheckChain(const ChainText& text, Use use, int64_t now_s);

}  // namespace flotilla::tls
