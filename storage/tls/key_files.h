// Loads and validates a program's TLS files.
//
//   const CheckedKeys checked = ReadKeyFiles({.authorities = "ca.crt", .certificate = "n1.crt", .key = "n1.key"}, Use::kPeers, now_s);
//   for (const KeyProblem& problem : checked.problems) ...
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace flotilla::tls {

// Paths.
struct KeyFiles {
  std::string authorities;
  std::string certificate;
  std::string key;

  bool operator==(const KeyFiles&) const = default;
};

enum class Use : uint8_t {
  kServer,  // a port for clients
  kPeers,   // a port for nodes, and calls to others: both with one certificate, which has to be a node's
  kClient,  // calls to brokers; without a certificate when `certificate` and `key` are ""
};

// What is in the files, PEM.
struct KeyMaterial {
  std::string authorities;
  std::string certificate;
  std::string key;
  // Of the certificate.
  std::string name;
  // The earliest expiry in the chain, or the latest expiry among the CAs if that is earlier. Seconds since 1970.
  int64_t end_s = 0;
  // The latest expiry among the CAs.
  int64_t authorities_end_s = 0;
};

struct KeyProblem {
  enum class File : uint8_t { kAuthorities, kCertificate, kKey };
  enum class Kind : uint8_t {
    kWrong,
    kDenied,    // to this user
    kUntimely,  // expired, or not valid yet
  };
  File file = File::kAuthorities;
  Kind kind = Kind::kWrong;
  // To follow the file's name: "is missing; flotilla cert makes one".
  std::string text;
};

struct CheckedKeys {
  KeyMaterial keys;  // whole when nothing is kWrong or kDenied
  std::vector<KeyProblem> problems;

  bool usable() const;
};

CheckedKeys ReadKeyFiles(const KeyFiles& files, Use use, int64_t now_s);

}  // namespace flotilla::tls
