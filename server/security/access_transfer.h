// ExportAccess and ImportAccess: moves subjects with their hashed secrets between clusters. flotilla/v1/security.proto has the rules. Pure.
#pragma once

#include <string>
#include <vector>

#include "flotilla/v1/security.pb.h"
#include "server/security/permission.h"
#include "server/security/secrets.h"

namespace flotilla::security {

// Everything but the key that signs the user's tokens.
v1::ExportedSubject ExportSubject(const Subject& subject);
// A hash of all exported subjects. Its cost grows with their size.
std::string AccessFingerprint(const metadata::Image& image);

// A validated ImportAccessRequest.
struct AccessImport {
  std::string origin_cluster_id;
  std::vector<Subject> subjects = {};  // each password has a new token key
  std::vector<std::string> deleted_subjects = {};
  bool keep_existing = false;
};
// INVALID_ARGUMENT, LIMIT_EXCEEDED.
Result<AccessImport> ParseAccessImport(const v1::ImportAccessRequest& request, const SecretSource& secrets);

struct ImportPlan {
  std::vector<metadata::Record> records;
  v1::ImportAccessResponse response;
};
// UNSUPPORTED, LIMIT_EXCEEDED; NO_ADMINISTRATOR: nobody could administer the cluster afterwards.
Result<ImportPlan> PlanAccessImport(const AccessImport& request, const std::string& caller, const metadata::Image& image);

}  // namespace flotilla::security
