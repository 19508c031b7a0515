// `cert`: a private CA, and certificates for nodes, gateways and clients. Contacts no broker.
#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <iterator>
#include <memory>
#include <nlohmann/json.hpp>

#include "client/cli/commands.h"
#include "client/cli/exit_codes.h"
#include "client/cli/files.h"
#include "client/cli/session.h"
#include "client/cli/table.h"
#include "storage/tls/certificate.h"
#include "storage/tls/issue.h"
#include "storage/tls/revocation.h"

namespace flotilla::cli {
namespace {

constexpr char kAuthorityName[] = "ca";

enum class CertHolder : uint8_t { kNode, kGateway, kClient };

struct IssueVerb {
  CertHolder holder;
  const char* name;
  const char* help;
};
constexpr IssueVerb kIssueVerbs[] = {
    {CertHolder::kNode, "node", "Issue a node certificate"},
    {CertHolder::kGateway, "gateway", "Issue a certificate for a gateway's listener; it cannot act as a node or a user"},
    {CertHolder::kClient, "client", "Issue a client certificate"},
};

struct CertOptions {
  std::string directory = ".";
  std::string name;
  std::vector<std::string> hosts;
  int days = tls::kDays;
  bool replace = false;
  std::string file;
  std::vector<std::string> revoked;  // names or files
  std::vector<std::string> serials;
};

// The paths of a certificate and its key in the CA directory.
struct CertPaths {
  CertPaths(const std::string& directory, const std::string& name)
      : certificate((std::filesystem::path(directory) / (name + ".crt")).lexically_normal().string()),
        key((std::filesystem::path(directory) / (name + ".key")).lexically_normal().string()) {}
  std::string certificate;
  std::string key;
};

client::Error CertUsageError(std::string message) {
  return client::Error(client::ErrorCode::kInvalidArgument, client::reasons::kInvalidArgument, client::Retry::kNever, std::move(message));
}

client::Error CertFileError(const std::string& path, const std::string& what, int error) {
  return client::Error(client::ErrorCode::kFailedPrecondition, "FILE_FAILED", client::Retry::kNever,
                       path + " " + what + ": " + std::strerror(error));
}

client::Result<std::string> ReadCertFile(const std::string& path) {
  InputFile file(path, [] { return false; });
  const std::string text{std::istreambuf_iterator<char>(&file), std::istreambuf_iterator<char>()};
  if (file.error() != 0) return CertFileError(path, "cannot be read", file.error());
  return text;
}

client::Error WriteCertFile(const std::string& path, const std::string& text, mode_t mode) {
  const int error = ReplaceFile(path, text, mode);
  return error == 0 ? client::Error() : CertFileError(path, "cannot be written", error);
}

client::Result<tls::Issued> ReadAuthority(const std::string& directory) {
  const CertPaths paths(directory, kAuthorityName);
  const client::Result<std::string> certificate = ReadCertFile(paths.certificate);
  const client::Result<std::string> key = ReadCertFile(paths.key);
  if (certificate.ok() && key.ok()) return tls::Issued{.certificate = *certificate, .key = *key};
  return (certificate.ok() ? key : certificate)
      .error()
      .Prefixed("the CA's files are in the directory that flotilla cert init created (--dir)");
}

std::string RevocationsPath(const std::string& directory) {
  return (std::filesystem::path(directory) / "ca.crl").lexically_normal().string();
}

// With no serials, this only creates the revocation list if it is missing.
client::Error AddRevocations(const std::string& directory, const tls::Issued& authority, const std::vector<std::string>& serials) {
  const FolderLock lock(directory);
  const std::string path = RevocationsPath(directory);
  std::error_code ignored;
  const bool exists = std::filesystem::exists(path, ignored);
  if (exists && serials.empty()) return {};
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::string old, exists ? ReadCertFile(path) : client::Result<std::string>(""));
  if (exists && old.empty())
    return CertUsageError(path + " is empty, so revoked certificates would be valid again; copy it back from a node");
  const Result<std::string> list = tls::Revoke(authority, old, serials, SystemClock().WallMillis() / 1000);
  return list.ok() ? WriteCertFile(path, *list, 0644) : CertUsageError(std::string(list.status().message()));
}

client::Error WriteIssued(const CertPaths& paths, const tls::Issued& issued) {
  if (client::Error error = WriteCertFile(paths.key, issued.key, 0600); !error.ok()) return error;
  return WriteCertFile(paths.certificate, issued.certificate, 0644);
}

bool CertExists(const CertPaths& paths) {
  std::error_code ignored;
  return std::filesystem::exists(paths.certificate, ignored) || std::filesystem::exists(paths.key, ignored);
}

client::Error CertExistsError(const std::string& path, const std::string& advice) {
  return client::Error(client::ErrorCode::kAlreadyExists, "FILE_EXISTS", client::Retry::kNever, path + " already exists; " + advice);
}

int ShowIssued(Session& session, const CertPaths& paths, const tls::Issued& issued, const std::string& next) {
  const std::string ends = tls::DateText(tls::ParseCertificates(issued.certificate)->front().end_s);
  if (session.json()) {
    session.out() << nlohmann::ordered_json{{"certificate", paths.certificate}, {"key", paths.key}, {"ends", ends}}.dump() << '\n'
                  << std::flush;
    return kExitOk;
  }
  session.out() << "wrote " << paths.certificate << " and " << paths.key << ", valid until " << ends << '\n' << std::flush;
  session.Say(next);
  return kExitOk;
}

int InitAuthority(Session& session, const CertOptions& options) {
  const CertPaths paths(options.directory, kAuthorityName);
  std::error_code failed;
  const bool is_new = std::filesystem::create_directories(options.directory, failed);
  if (failed) return session.Fail(CertFileError(options.directory, "cannot be made", failed.value()));
  if (is_new) std::filesystem::permissions(options.directory, std::filesystem::perms::owner_all, failed);
  if (CertExists(paths)) {
    return session.Fail(CertExistsError(paths.certificate, "no node would trust a second CA: use this one, or another directory"));
  }
  if (const flotilla::Status name = tls::CheckName(options.name); !name.ok())
    return session.Fail(CertUsageError(std::string(name.message())));
  const tls::Issued issued = tls::MakeAuthority(options.name, {.now_s = SystemClock().WallMillis() / 1000, .days = options.days});
  if (const client::Error error = WriteIssued(paths, issued); !error.ok()) return session.Fail(error);
  if (const client::Error error = AddRevocations(options.directory, issued, {}); !error.ok()) return session.Fail(error);
  return ShowIssued(session, paths, issued,
                    "Keep " + paths.key +
                        " secret: anyone who has it can issue certificates. No node and no client needs it.\nNext, for each node:\n" +
                        "  flotilla cert node NAME --address ADDRESS --dir " + options.directory);
}

std::string NextForNode(const std::string& directory, const CertPaths& paths, const std::string& host) {
  const std::string there = " root@" + (host.contains(':') ? "[" + host + "]" : host) + ":/etc/flotilla/";
  return "Copy them to the node, with the CA certificate and the revocation list:\n  scp " +
         CertPaths(directory, kAuthorityName).certificate + " " + RevocationsPath(directory) + there + "\n  scp " + paths.certificate +
         there + "node.crt\n  scp " + paths.key + there + "node.key\n  ssh root@" + host +
         " chown flotilla: /etc/flotilla/node.key\nand write into its /etc/flotilla/flotilla.yaml, the same on every node:\n"
         "  tls: {mode: required, ca: /etc/flotilla/ca.crt, crl: /etc/flotilla/ca.crl, cert: /etc/flotilla/node.crt, "
         "key: /etc/flotilla/node.key}";
}

std::string NextForClient(const CertPaths& authority, const CertPaths& paths) {
  return "Give the program these two and " + authority.certificate + ", and nobody else the key. To try them:\n  flotilla --ca " +
         authority.certificate + " --cert " + paths.certificate + " --key " + paths.key +
         " -b HOST cluster health\nFLOTILLA_CA, FLOTILLA_CERT and FLOTILLA_KEY do the same, and flotilla profile add keeps them.";
}

std::string NextForGateway(const CertPaths& authority, const CertPaths& paths) {
  return "Copy them to the gateway, with the CA certificate, and name the copies in its configuration:\n  tls: {ca: " +
         authority.certificate + ", cert: " + paths.certificate + ", key: " + paths.key + "}";
}

std::optional<tls::Certificate> CertificateAt(const std::string& path) {
  const client::Result<std::string> text = ReadCertFile(path);
  if (!text.ok()) return std::nullopt;
  const Result<std::vector<tls::Certificate>> found = tls::ParseCertificates(*text);
  return found.ok() ? std::optional(found->front()) : std::nullopt;
}

int IssueCertificate(Session& session, const CertOptions& options, CertHolder holder) {
  const CertPaths authority_paths(options.directory, kAuthorityName);
  const CertPaths paths(options.directory, options.name);
  if (const flotilla::Status name = tls::CheckName(options.name); !name.ok())
    return session.Fail(CertUsageError(std::string(name.message())));
  if (options.name == kAuthorityName) return session.Fail(CertUsageError("'ca' is the authority itself; choose another name"));
  const client::Result<tls::Issued> authority = ReadAuthority(options.directory);
  if (!authority.ok()) return session.Fail(authority.error());
  if (CertExists(paths) && !options.replace) return session.Fail(CertExistsError(paths.certificate, "add --replace to overwrite it"));
  const std::optional<tls::Certificate> replaced = CertificateAt(paths.certificate);
  const std::vector<std::string>& hosts = replaced && options.hosts.empty() ? replaced->hosts : options.hosts;
  const bool is_node = holder == CertHolder::kNode;
  const tls::Subject subject{.name = options.name, .is_node = is_node, .hosts = hosts, .is_server = holder == CertHolder::kGateway};
  const Result<tls::Issued> issued =
      tls::MakeCertificate(*authority, subject, {.now_s = SystemClock().WallMillis() / 1000, .days = options.days});
  if (!issued.ok()) return session.Fail(CertUsageError(std::string(issued.status().message())));
  if (const client::Error error = AddRevocations(options.directory, *authority, {}); !error.ok()) return session.Fail(error);
  if (const client::Error error = WriteIssued(paths, *issued); !error.ok()) return session.Fail(error);
  const std::string host = options.hosts.empty() ? options.name : options.hosts.front();
  std::string next = is_node ? NextForNode(options.directory, paths, host) : NextForClient(authority_paths, paths);
  if (subject.is_server) next = NextForGateway(authority_paths, paths);
  if (replaced)
    next += "\nThe old certificate stays valid until it expires; to revoke it: flotilla cert revoke --serial " + replaced->serial;
  return ShowIssued(session, paths, *issued, next);
}

// `named` is a certificate name in the CA directory, or a file.
client::Result<std::string> SerialToRevoke(const std::string& directory, const tls::Issued& authority, const std::string& named) {
  std::error_code ignored;
  const std::string in_folder = CertPaths(directory, named).certificate;
  const bool is_name = std::filesystem::exists(in_folder, ignored) || !(std::filesystem::exists(named, ignored) || named.ends_with(".crt"));
  const std::string& path = is_name ? in_folder : named;
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::string text, ReadCertFile(path));
  if (const flotilla::Status issued = tls::CheckIssuer(text, authority.certificate); !issued.ok()) {
    return CertUsageError(path + " " + std::string(issued.message()));
  }
  if (text == authority.certificate) return CertUsageError("an authority cannot revoke itself; take it out of the nodes' tls.ca");
  return tls::ParseCertificates(text)->front().serial;
}

int RevokeCertificates(Session& session, const CertOptions& options) {
  if (options.revoked.empty() && options.serials.empty())
    return session.FailUsage("name a certificate, or give its serial number with --serial");
  const client::Result<tls::Issued> authority = ReadAuthority(options.directory);
  if (!authority.ok()) return session.Fail(authority.error());
  std::vector<std::string> serials = options.serials;
  for (const std::string& named : options.revoked) {
    const client::Result<std::string> serial = SerialToRevoke(options.directory, *authority, named);
    if (!serial.ok()) return session.Fail(serial.error());
    serials.push_back(*serial);
  }
  if (const client::Error error = AddRevocations(options.directory, *authority, serials); !error.ok()) return session.Fail(error);
  const std::string path = RevocationsPath(options.directory);
  if (session.json()) {
    session.out() << nlohmann::ordered_json{{"crl", path}, {"revoked", serials}}.dump(-1, ' ', false,
                                                                                      nlohmann::json::error_handler_t::replace)
                  << '\n'
                  << std::flush;
    return kExitOk;
  }
  for (const std::string& serial : serials) session.out() << "revoked " << serial << " in " << path << '\n' << std::flush;
  session.Say(
      "No node knows it yet. Copy the list to every node, to the file that tls.crl names; it takes effect within 5 seconds:\n  scp " +
      path + " root@HOST:/etc/flotilla/ca.crl");
  return kExitOk;
}

int ShowRevocations(Session& session, const std::vector<tls::Revoked>& list) {
  nlohmann::ordered_json all = nlohmann::ordered_json::array();
  Table table({"SERIAL", "REVOKED"});
  for (const tls::Revoked& one : list) {
    all.push_back({{"serial", one.serial}, {"revoked", tls::DateText(one.since_s)}});
    table.Add({one.serial, tls::DateText(one.since_s)});
  }
  if (session.json()) session.out() << all.dump(2) << '\n' << std::flush;
  else table.Print(session.out());
  return kExitOk;
}

std::string CertPurpose(const tls::Certificate& certificate) {
  if (certificate.is_authority) return "authority: signs others";
  if (certificate.IsNode() && certificate.for_servers && certificate.for_clients) return "node";
  if (certificate.for_servers) return certificate.for_clients ? "server and client, no node" : "server, no node";
  return certificate.for_clients ? "client" : "neither servers nor clients";
}

std::string CertExpiryText(const tls::Certificate& certificate, int64_t now_s) {
  constexpr int64_t kDay = int64_t{24} * 60 * 60;
  const int64_t days = (certificate.end_s - now_s + kDay / 2) / kDay;
  const std::string date = tls::DateText(certificate.end_s);
  return certificate.end_s <= now_s ? date + ", expired" : date + ", in " + std::to_string(days) + " days";
}

int InspectCertificate(Session& session, const CertOptions& options) {
  const client::Result<std::string> text = ReadCertFile(options.file);
  if (!text.ok()) return session.Fail(text.error());
  const Result<std::vector<tls::Certificate>> found = tls::ParseCertificates(*text);
  if (!found.ok()) {
    if (const auto revoked = tls::ParseRevocations(*text); revoked.ok()) return ShowRevocations(session, *revoked);
    const bool is_key = text->contains("PRIVATE KEY-----");
    return session.Fail(
        CertUsageError(options.file + " " +
                       (is_key ? "holds a private key; its certificate is the file beside it" : std::string(found.status().message()))));
  }
  const int64_t now_s = SystemClock().WallMillis() / 1000;
  nlohmann::ordered_json all = nlohmann::ordered_json::array();
  for (const tls::Certificate& one : *found) {
    if (session.json()) {
      all.push_back({{"name", one.name},
                     {"purpose", CertPurpose(one)},
                     {"hosts", one.hosts},
                     {"issuer", one.issuer},
                     {"serial", one.serial},
                     {"begins", tls::DateText(one.begin_s)},
                     {"ends", tls::DateText(one.end_s)},
                     {"ended", one.end_s <= now_s}});
      continue;
    }
    std::string hosts;
    for (const std::string& host : one.hosts) hosts += (hosts.empty() ? "" : " ") + host;
    Table table({"FIELD", "VALUE"});
    table.Add({"name", one.name});
    table.Add({"purpose", CertPurpose(one)});
    table.Add({"hosts", hosts});
    table.Add({"signed-by", one.issuer});
    table.Add({"begins", tls::DateText(one.begin_s)});
    table.Add({"ends", CertExpiryText(one, now_s)});
    table.Add({"serial", one.serial});
    if (&one != &found->front()) session.out() << '\n';
    table.Print(session.out());
  }
  if (session.json()) session.out() << all.dump(2, ' ', false, nlohmann::json::error_handler_t::replace) << '\n' << std::flush;
  return kExitOk;
}

void AddIssueOptions(Command command, CertOptions& options) {
  command.AddOption("NAME", options.name, "Common name of the certificate; the files are NAME.crt and NAME.key").Required();
  command.AddOption("--address", options.hosts, "Host names and IP addresses to add to the certificate, comma-separated; default: none")
      .CommaSeparated()
      .ValueName("HOST")
      .RepeatableWithOneArgument();
  command.AddOption("--dir", options.directory, "The CA directory that flotilla cert init created; default: the current directory")
      .ValueName("DIR");
  command.AddFlag("--replace", options.replace, "Replace the certificate of this name; keeps its addresses unless --address is given");
}

void AddDaysOption(Command command, CertOptions& options, const std::string& usual) {
  command.AddOption("--days", options.days, "Validity in days, at most until the CA expires; default: " + usual)
      .InRange(1, tls::kDaysMax)
      .ValueName("N");
}

}  // namespace

void AddCertCommands(Command app, Session& session) {
  const Command cert = app.AddCommand("cert", "Create, revoke and inspect TLS certificates");
  cert.RequireSubcommand();

  const Command init = cert.AddCommand("init", "Create the cluster's certificate authority (CA) in a directory");
  auto authority = std::make_shared<CertOptions>(CertOptions{.name = "flotilla-ca", .days = tls::kAuthorityDays});
  init.AddOption("DIR", authority->directory, "The CA directory; it is created if it does not exist").Required();
  init.AddOption("--name", authority->name, "Common name of the CA");
  AddDaysOption(init, *authority, "10 years");
  init.OnParsed([&session, authority] { session.action = [&session, authority] { return InitAuthority(session, *authority); }; });

  for (const IssueVerb& verb : kIssueVerbs) {
    const Command issue = cert.AddCommand(verb.name, verb.help);
    auto options = std::make_shared<CertOptions>();
    AddIssueOptions(issue, *options);
    AddDaysOption(issue, *options, "2 years");
    issue.OnParsed([&session, options, holder = verb.holder] {
      session.action = [&session, options, holder] { return IssueCertificate(session, *options, holder); };
    });
  }

  const Command revoke = cert.AddCommand("revoke", "Revoke certificates: add them to the certificate revocation list (ca.crl)");
  auto revoked = std::make_shared<CertOptions>();
  revoke.AddOption("NAME", revoked->revoked, "Names of certificates in the CA directory, or certificate files; default: only --serial");
  revoke.AddOption("--serial", revoked->serials, "Serial number of a certificate to revoke without its file; default: none")
      .ValueName("HEX")
      .RepeatableWithOneArgument();
  revoke.AddOption("--dir", revoked->directory, "The CA directory that flotilla cert init created; default: the current directory")
      .ValueName("DIR");
  revoke.OnParsed([&session, revoked] { session.action = [&session, revoked] { return RevokeCertificates(session, *revoked); }; });

  const Command inspect = cert.AddCommand("inspect", "Show a certificate's name, purpose, issuer and expiry");
  auto inspected = std::make_shared<CertOptions>();
  inspect.AddOption("FILE", inspected->file, "A PEM file with certificates or with a certificate revocation list").Required();
  inspect.OnParsed([&session, inspected] { session.action = [&session, inspected] { return InspectCertificate(session, *inspected); }; });
}

}  // namespace flotilla::cli
