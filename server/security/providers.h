// The settings of identity providers, and the decisions that change them. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "flotilla/v1/security.pb.h"
#include "server/metadata/access.h"
#include "storage/oidc/oauth.h"

namespace flotilla::security {

using metadata::record::Provider;

// UNSUPPORTED: the cluster's feature level is too low for these settings.
Status CheckProviderSupported(const metadata::Image& image, const v1::IdentityProvider& wanted);
// Null: there is none.
const Provider* FindProvider(const metadata::Image& image, std::string_view name);
bool FetchesKeys(const Provider& provider);
// INVALID_ARGUMENT: none of its keys can verify a token.
Status CheckHasKeys(const Provider& provider);
std::vector<std::string> AudiencesOf(const Provider& provider);
// False for the rule that matches everybody.
bool NamesGroups(const metadata::record::ProviderRule& rule);

// Validates the settings and fills in the defaults. INVALID_ARGUMENT, LIMIT_EXCEEDED.
Result<Provider> ProviderOf(const metadata::Image& image, v1::IdentityProvider wanted);
v1::IdentityProvider DescribeProvider(const Provider& provider);
v1::SignInProvider DescribeSignIn(const Provider& provider);
std::vector<std::string> ProviderWarnings(const metadata::Image& image, const Provider& provider);

// Returns `provider` with its current keys and endpoints. Blocks on `http`. INVALID_ARGUMENT.
Result<Provider> Fetch(const oidc::Http& http, Provider provider);
// Whether both get their keys from the same place.
bool SameKeySource(const Provider& a, const Provider& b);
void CopyFetched(const Provider& from, Provider* to);

// `provider` has its keys. Their errors are those of SetProvider and DeleteProvider.
Result<std::vector<metadata::Record>> DecideProvider(const metadata::Image& image, Provider provider, bool replace, int64_t now_ms);
Result<std::vector<metadata::Record>> DecideProviderDeletion(const metadata::Image& image, std::string_view name);
// Stores what Fetch returned, unless the provider has got another key source meanwhile.
Result<std::vector<metadata::Record>> DecideFetched(const metadata::Image& image, const Provider& fetched);

}  // namespace flotilla::security
