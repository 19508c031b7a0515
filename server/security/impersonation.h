// Impersonation: a gateway calls on behalf of its client. LoginService in security.proto defines the call metadata. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "server/security/call_context.h"
#include "server/security/permission.h"
#include "server/security/secrets.h"

namespace flotilla::security {

struct GatewayClient {
  std::string address;  // in gRPC's form: "ipv4:10.0.0.7:41234"
  // A user or kNobody. Empty: the gateway calls as its own user, and only the address is the client's.
  std::string user = {};
  std::string credential_id = {};
};

// Returns nullopt for a call without impersonation metadata. INVALID_ARGUMENT.
Result<std::optional<GatewayClient>> ParseGatewayClient(const ImpersonationMetadata& metadata);

// UNSUPPORTED: the cluster's feature level is too low.
Status CheckImpersonationSupported(const metadata::Image& image);
// The permission that a gateway needs to call for `user`, which may be kNobody or empty.
Need NeedToImpersonate(std::string_view user);
// Returns the client's principal. UNAUTHENTICATED: its user or credential no longer exists.
Result<std::string> IdentifyGatewayClient(const metadata::Image& image, const GatewayClient& client);

// Credential ids name the credential that a client logged in with. They reveal no secret.
std::string KeyCredentialId(const metadata::record::HashedKey& key);
// Of the password, or the login at a provider, that the user's tokens are issued for. `user` has one.
std::string TokenCredentialId(const Subject& user, RoleSet roles = {});
// Changes when the user is created again, and when the certificate rules change.
std::string CertificateCredentialId(const metadata::Image& image, const Subject& user);

}  // namespace flotilla::security
