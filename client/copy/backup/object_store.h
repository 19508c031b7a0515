// Where backups are stored: a directory or an S3 bucket. Any thread. Every call has a timeout, and retries transient errors.
//
// Names are relative, and consist of a-z 0-9 . - and "/" between parts that do not start with a dot. Any other name is
// INVALID_ARGUMENT, so no name from a manifest leaves the store, and none needs escaping in a signed request.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "client/copy/chunk.h"
#include "storage/base/clock.h"

namespace flotilla::copy {

struct ObjectInfo {
  std::string name;
  uint64_t size_bytes = 0;
  int64_t modified_time_ms = 0;
};

class ObjectStore {
 public:
  virtual ~ObjectStore() = default;
  // The object appears whole and durably, or not at all. Callers never write a name twice with different content.
  virtual Error Put(const std::string& name, const Bytes& content) = 0;
  // ErrorCode::kNotFound; LIMIT_EXCEEDED if it is larger than `bytes_max`.
  virtual Result<Bytes> Get(const std::string& name, size_t bytes_max) = 0;
  // All objects below a folder such as "manifests/", by name. A name that ends with ".tmp" is an unfinished Put.
  // ErrorCode::kNotFound: the directory or bucket of the store does not exist.
  virtual Result<std::vector<ObjectInfo>> List(const std::string& folder) = 0;
  // OK if it does not exist.
  virtual Error Delete(const std::string& name) = 0;
};

// INVALID_ARGUMENT unless `name` follows the rule above.
Error CheckObjectName(const std::string& name);

// Credentials come only from here. No metadata service is asked.
struct S3Options {
  std::string bucket;
  std::string prefix;
  std::string endpoint;  // a URL, addressed in path style; empty: AWS
  std::string region;
  std::string access_key_id;
  std::string secret_access_key;
  std::string session_token;
  std::string ca_file;
  Duration timeout = std::chrono::seconds(30);  // without progress
};

std::unique_ptr<ObjectStore> NewDirectoryStore(std::string directory);
// INVALID_ARGUMENT. `clock` outlives the result.
Result<std::unique_ptr<ObjectStore>> NewS3Store(const S3Options& options, const Clock& clock);

}  // namespace flotilla::copy
