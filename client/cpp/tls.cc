#include "client/cpp/tls.h"

#include "storage/tls/key_watch.h"

namespace flotilla::client {

Result<std::shared_ptr<const TlsKeys>> ReadTlsKeys(const TlsOptions& options) {
  const auto refuse = [](const std::string& text) {
    return Error(ErrorCode::kInvalidArgument, reasons::kInvalidArgument, Retry::kNever, text);
  };
  if (options.ca_file.empty()) {
    if (options.cert_file.empty() && options.key_file.empty()) return std::shared_ptr<const TlsKeys>();
    return refuse("a certificate is given, and not the one of the cluster's authority, without which there is no TLS; name it, too (--ca)");
  }
  const tls::KeyFiles files{.authorities = options.ca_file, .certificate = options.cert_file, .key = options.key_file};
  tls::CheckedKeys checked = tls::ReadKeyFiles(files, tls::Use::kClient, SystemClock().WallMillis() / 1000);
  if (!checked.problems.empty()) {
    const tls::KeyProblem& problem = checked.problems.front();
    const std::string& file = tls::FileOf(files, problem.file);
    const char* const what = problem.file == tls::KeyProblem::File::kAuthorities   ? "the authority's certificate"
                             : problem.file == tls::KeyProblem::File::kCertificate ? "the client's certificate"
                                                                                   : "the client's key";
    return refuse(std::string(what) + (file.empty() ? "" : " " + file) + " " + problem.text);
  }
  return std::make_shared<const TlsKeys>(TlsKeys{.files = std::move(checked.keys), .server_name = options.server_name});
}

std::string TlsTrouble(std::string_view said, const TlsKeys* keys) {
  const auto has = [said](std::string_view words) { return said.contains(words); };
  if (keys == nullptr) return "";
  if (has("wrong version number"))
    return "it speaks plain text, and we speak TLS: leave out the authority's certificate (--ca, FLOTILLA_CA)";
  if (has("certificate verify failed")) {
    return "its certificate was not signed by the authority that we were given (--ca), or it has expired, or it is not a server "
           "certificate";
  }
  if (has("is not in peer certificate")) {
    return "its certificate does not carry the name " + (keys->server_name.empty() ? "of its address" : keys->server_name) +
           ", which brokers have; where they have another one, --tls-name says so";
  }
  // With TLS 1.3 the client does not learn why a broker rejected its certificate.
  if (!has("Socket closed") && !has("Connection reset")) return "";
  if (keys->files.certificate.empty())
    return "it closes the connection: it may want a client's certificate (--cert and --key), and we have none";
  std::string refused = "it closes the connection: it may not accept our certificate, that of " + keys->files.name;
  if (tls::CheckIssuer(keys->files.certificate, keys->files.authorities).ok()) return refused;
  return refused + ", which was not issued by the brokers' authority (--ca)";
}

}  // namespace flotilla::client
