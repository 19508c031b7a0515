// The text of S3's requests and responses, without any I/O.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "storage/objects/stores.h"

namespace flotilla::objects {

// INVALID_ARGUMENT says what to set, and never shows a secret.
Status CheckS3Options(const S3Options& options);

// Ends with "/". Virtual-hosted style at AWS, unless the bucket's name has a dot, which AWS's certificate does not cover.
std::string S3BucketUrl(const S3Options& options);
// Empty, or ends with "/".
std::string S3KeyPrefix(const S3Options& options);
// The query of ListObjectsV2. It is sorted and percent-encoded, which is its canonical form for signing.
std::string S3ListQuery(const std::string& key_prefix, const std::string& continuation_token);

struct S3Message {
  std::string_view method;
  std::string_view url;  // its query is in canonical form
  std::string_view body;
  int64_t time_ms = 0;
};
// The headers that authenticate a request with Signature Version 4, each as "name: value".
// libcurl can sign too, but 8.14 signs %2B in a query as a space, and the continuation tokens of S3 contain it.
std::vector<std::string> S3SignedHeaders(const std::string& region, const Credentials& credentials, const S3Message& message);

struct S3Page {
  std::vector<ObjectInfo> objects;  // named by their whole keys
  std::string continuation_token;   // empty: the last page
};
// An incomplete listing is an error, because prune deletes what no listed manifest needs.
Result<S3Page> ParseS3Page(std::string_view xml);

// The error of a response whose status is not 2xx. A StoreError.
Status S3ResponseError(long status, std::string_view xml);

}  // namespace flotilla::objects
