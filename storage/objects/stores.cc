#include "storage/objects/stores.h"

#include <cstdlib>
#include <utility>

#include "storage/objects/aws_environment.h"

namespace flotilla::objects {
namespace {

constexpr std::string_view kS3Scheme = "s3://";

std::string EnvironmentVariable(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? "" : value;
}

}  // namespace

Result<std::unique_ptr<Store>> OpenStore(const StoreOptions& options, const Clock& clock) {
  const std::string& location = options.location;
  if (!location.starts_with(kS3Scheme)) {
    // A mistyped URL must not become a local directory that passes for an off-site store.
    if (location.contains("://") || location.starts_with("s3:")) {
      return Status(Reason::kInvalidArgument, "'" + location + "' is neither a directory nor s3://BUCKET/PREFIX");
    }
    if (location.starts_with("~/"))
      return Status(Reason::kInvalidArgument, "the shell did not expand '" + location + "'; write the full path");
    if (options.s3.encryption != S3Encryption::kNone) {
      return Status(Reason::kInvalidArgument, "'" + location + "' is a directory, and server-side encryption needs s3://BUCKET/PREFIX");
    }
    std::unique_ptr<Store> directory = NewDirectoryStore(location, options.shared_mount);
    return options.shared_mount ? NewInterruptibleStore(std::move(directory)) : std::move(directory);
  }
  const std::string path = location.substr(kS3Scheme.size());
  const size_t slash = path.find('/');
  FLOTILLA_ASSIGN_OR_RETURN(S3Options s3, ResolveS3Options(options, EnvironmentVariable));
  s3.bucket = path.substr(0, slash);
  s3.prefix = slash == std::string::npos ? "" : path.substr(slash + 1);
  return NewS3Store(s3, clock);
}

}  // namespace flotilla::objects
