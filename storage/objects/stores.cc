#include "storage/objects/stores.h"

#include <cstdlib>
#include <initializer_list>
#include <utility>

namespace flotilla::objects {
namespace {

constexpr std::string_view kS3Scheme = "s3://";

// `given`, or else the first of the variables that is not empty.
std::string OrVariable(const std::string& given, std::initializer_list<const char*> names, const char* fallback = "") {
  if (!given.empty()) return given;
  for (const char* name : names) {
    const char* value = std::getenv(name);
    if (value != nullptr && *value != '\0') return value;
  }
  return fallback;
}

}  // namespace

Result<std::unique_ptr<Store>> OpenStore(const StoreOptions& options, const Clock& clock) {
  const std::string& location = options.location;
  if (!location.starts_with(kS3Scheme)) {
    // A mistyped URL must not become a local directory that passes for an off-site store.
    if (location.find("://") != std::string::npos || location.starts_with("s3:")) {
      return Status(Reason::kInvalidArgument, "'" + location + "' is neither a directory nor s3://BUCKET/PREFIX");
    }
    if (location.starts_with("~/"))
      return Status(Reason::kInvalidArgument, "the shell did not expand '" + location + "'; write the full path");
    std::unique_ptr<Store> directory = NewDirectoryStore(location, options.shared_mount);
    return options.shared_mount ? NewInterruptibleStore(std::move(directory)) : std::move(directory);
  }
  const std::string path = location.substr(kS3Scheme.size());
  const size_t slash = path.find('/');
  return NewS3Store({.bucket = path.substr(0, slash),
                     .prefix = slash == std::string::npos ? "" : path.substr(slash + 1),
                     .endpoint = OrVariable(options.s3_endpoint, {"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"}),
                     .region = OrVariable(options.s3_region, {"AWS_REGION", "AWS_DEFAULT_REGION"}, "us-east-1"),
                     .credentials = {.access_key_id = OrVariable("", {"AWS_ACCESS_KEY_ID"}),
                                     .secret_access_key = OrVariable("", {"AWS_SECRET_ACCESS_KEY"}),
                                     .session_token = OrVariable("", {"AWS_SESSION_TOKEN"})},
                     .credentials_file = options.credentials_file,
                     .ca_file = OrVariable(options.ca_file, {"AWS_CA_BUNDLE"}),
                     .timeout = options.timeout,
                     .interrupted = options.interrupted},
                    clock);
}

}  // namespace flotilla::objects
