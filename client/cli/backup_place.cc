#include "client/cli/backup_place.h"

#include <cstdlib>
#include <initializer_list>
#include <string_view>

#include "client/copy/backup/errors.h"

namespace flotilla::cli {
namespace {

constexpr std::string_view kS3Scheme = "s3://";

// The first of the variables that is not empty.
std::string AwsVariable(std::initializer_list<const char*> names, const char* fallback = "") {
  for (const char* name : names) {
    const char* value = std::getenv(name);
    if (value != nullptr && *value != '\0') return value;
  }
  return fallback;
}

}  // namespace

client::Result<std::unique_ptr<copy::ObjectStore>> OpenBackupPlace(const BackupPlace& place, Duration timeout, const Clock& clock) {
  if (!place.place.starts_with(kS3Scheme)) {
    // A mistyped URL must not become a local directory that passes for an off-site backup.
    if (place.place.find("://") != std::string::npos || place.place.starts_with("s3:")) {
      return copy::InvalidBackupArgument("'" + place.place + "' is neither a directory nor s3://BUCKET/PREFIX");
    }
    if (place.place.starts_with("~/"))
      return copy::InvalidBackupArgument("the shell did not expand '" + place.place + "'; write the full path");
    if (!place.s3_endpoint.empty()) return copy::InvalidBackupArgument("--s3-endpoint needs a location such as s3://BUCKET/PREFIX");
    return copy::NewDirectoryStore(place.place);
  }
  const std::string path = place.place.substr(kS3Scheme.size());
  const size_t slash = path.find('/');
  return copy::NewS3Store(
      {.bucket = path.substr(0, slash),
       .prefix = slash == std::string::npos ? "" : path.substr(slash + 1),
       .endpoint = place.s3_endpoint.empty() ? AwsVariable({"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"}) : place.s3_endpoint,
       .region = AwsVariable({"AWS_REGION", "AWS_DEFAULT_REGION"}, "us-east-1"),
       .access_key_id = AwsVariable({"AWS_ACCESS_KEY_ID"}),
       .secret_access_key = AwsVariable({"AWS_SECRET_ACCESS_KEY"}),
       .session_token = AwsVariable({"AWS_SESSION_TOKEN"}),
       .ca_file = AwsVariable({"AWS_CA_BUNDLE"}),
       .timeout = timeout},
      clock);
}

}  // namespace flotilla::cli
