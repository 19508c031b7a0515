// The text of S3's requests and responses, without any I/O.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "client/copy/backup/object_store.h"

namespace flotilla::copy {

// INVALID_ARGUMENT says what to set, and never shows a secret.
Error CheckS3Options(const S3Options& options);

// Ends with "/". Virtual-hosted style at AWS, unless the bucket's name has a dot, which AWS's certificate does not cover.
std::string S3BucketUrl(const S3Options& options);
// Empty, or ends with "/".
std::string S3KeyPrefix(const S3Options& options);
// The query of ListObjectsV2. It is sorted and percent-encoded, because libcurl 7.88 signs a query as it is given.
std::string S3ListQuery(const std::string& key_prefix, const std::string& continuation_token);

struct S3Page {
  std::vector<ObjectInfo> objects;  // named by their whole keys
  std::string continuation_token;   // empty: the last page
};
// An incomplete listing is an error, because prune deletes what no listed manifest needs.
Result<S3Page> ParseS3Page(std::string_view xml);

// The error of a response whose status is not 2xx. Retry::kSafe if it is transient.
Error S3ResponseError(long status, std::string_view xml);

}  // namespace flotilla::copy
