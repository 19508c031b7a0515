// TLS connections to brokers, and the client certificate.
//
//   Client client({.brokers = {"a:9650"}, .tls = {.ca_file = "ca.crt", .cert_file = "app.crt", .key_file = "app.key"}});
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "client/cpp/error.h"
#include "storage/tls/certificate.h"
#include "storage/tls/key_files.h"

namespace flotilla::client {

// Files are read once, when the client is made.
struct TlsOptions {
  // The CA certificate that signed the brokers' certificates. "": plain text.
  std::string ca_file = {};
  // Our certificate and its key, for clusters that ask clients for one. "": none.
  std::string cert_file = {};
  std::string key_file = {};
  // The name that a broker's certificate has to carry. "": the host of its address.
  std::string server_name{tls::kNodeName};
};

// The loaded key material for a connection.
struct TlsKeys {
  tls::KeyMaterial files;
  std::string server_name;
};

// Null: plain text. INVALID_ARGUMENT says what is wrong with the files.
Result<std::shared_ptr<const TlsKeys>> ReadTlsKeys(const TlsOptions& options);

// Turns gRPC's connection error into a human-readable TLS diagnosis. `keys` may be null. "": the failure is not about TLS.
std::string TlsTrouble(std::string_view said, const TlsKeys* keys);

}  // namespace flotilla::client
