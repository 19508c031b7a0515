// Passwords that enter or leave the cluster as hashes: SCRAM credentials of a request, and those of an export. Pure.
#pragma once

#include <string>

#include "flotilla/v1/security.pb.h"
#include "server/security/permission.h"
#include "server/security/secrets.h"

namespace flotilla::security {

using ScramCredentials = google::protobuf::RepeatedPtrField<v1::ScramCredential>;

// INVALID_ARGUMENT.
Result<tls::Hash> HashOf(v1::ScramMechanism mechanism);

// Sets and deletes the credentials. `token_key` replaces that of the user. INVALID_ARGUMENT, UNSUPPORTED.
Status ApplyScramCredentials(const ScramCredentials& credentials, const std::string& token_key, const metadata::Image& image,
                             Subject* user);
// The mechanisms and iteration counts, without secrets.
ScramCredentials DescribeScramCredentials(const Subject& user);

// INVALID_ARGUMENT.
Status ImportPassword(const v1::ExportedSubject& exported, const SecretSource& secrets, Subject* user);
void ExportPassword(const Subject& user, v1::ExportedSubject* exported);

// Removes the SCRAM-SHA-512 keys while some nodes may not know them.
void DropUnsupportedKeys(const metadata::Image& image, Subject* user);

}  // namespace flotilla::security
