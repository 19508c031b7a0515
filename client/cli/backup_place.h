// The PLACE of the backup commands: a directory, or s3://BUCKET/PREFIX.
#pragma once

#include <memory>
#include <string>

#include "client/cli/session.h"
#include "client/copy/backup/object_store.h"

namespace flotilla::cli {

struct BackupPlace {
  std::string place;
  std::string s3_endpoint = {};  // overrides the environment
};

// Reads the AWS variables for S3, and sends no request yet. References outlive the result. INVALID_ARGUMENT.
client::Result<std::unique_ptr<copy::ObjectStore>> OpenBackupPlace(const BackupPlace& place, const Session& session, const Clock& clock);

}  // namespace flotilla::cli
