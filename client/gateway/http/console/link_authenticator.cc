#include "client/gateway/http/console/link_authenticator.h"

#include <utility>

#include "storage/base/text.h"
#include "storage/tls/digests.h"

namespace flotilla::gateway::web {
namespace {

constexpr size_t kLinkSecretBytes = 16;

client::Error NeedsNewLink(const std::string& problem) {
  return client::Error(client::ErrorCode::kUnauthenticated, "LINK_REQUIRED", client::Retry::kNever,
                       problem + "; for a new link, press Enter in the terminal of `flotilla console`, or restart it");
}

}  // namespace

LinkAuthenticator::LinkAuthenticator(SecretSource source) : source_(std::move(source)), token_(NewSecret()) {}

std::string LinkAuthenticator::NewSecret() const { return ToHex(source_(kLinkSecretBytes)); }

std::string LinkAuthenticator::NewCode() {
  code_ = NewSecret();
  return code_;
}

Task<client::Result<Caller>> LinkAuthenticator::Authenticate(const Request& request, std::string /*address*/, std::stop_token stop) {
  const std::string_view authorization = FindField(request.headers, "authorization").value_or("");
  if (!tls::SameSecret(authorization, "Bearer " + token_)) co_return NeedsNewLink("the request does not have this console's token");
  Caller caller;
  caller.stop = std::move(stop);
  co_return std::move(caller);
}

client::Result<std::string> LinkAuthenticator::RedeemLink(std::string_view code) {
  if (code_.empty() || !tls::SameSecret(code, code_)) return NeedsNewLink("this link is wrong or was already used");
  code_.clear();
  return token_;
}

}  // namespace flotilla::gateway::web
