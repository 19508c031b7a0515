// Opens object stores. Nothing here sends a request.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "storage/base/clock.h"
#include "storage/objects/object_store.h"

namespace flotilla::objects {

struct Credentials {
  std::string access_key_id = {};
  std::string secret_access_key = {};
  std::string session_token = {};
};

// Credentials come only from here. No metadata service is asked.
struct S3Options {
  std::string bucket;
  std::string prefix;
  std::string endpoint;  // a URL, addressed in path style; empty: AWS
  std::string region;
  Credentials credentials;
  std::string credentials_file;  // if set, it is read for each request instead
  std::string ca_file;
  Duration timeout = std::chrono::seconds(30);  // without progress; an attempt's deadline follows from it and its size
  std::function<bool()> interrupted = [] { return false; };
};

// What is empty comes from the environment variables of AWS's tools.
struct StoreOptions {
  std::string location;  // a directory, or s3://BUCKET/PREFIX
  std::string s3_endpoint = {};
  std::string s3_region = {};
  std::string credentials_file = {};
  std::string ca_file = {};
  Duration timeout = std::chrono::seconds(30);
  // Put creates no top folder in a directory. So it fails when a mount is lost, and writes nothing below the mount point.
  // Shutdown also ends the requests that wait for a hung mount.
  bool shared_mount = false;
  // Any thread. Once it is true, a request is not retried and gets two seconds, which is enough to clean up.
  std::function<bool()> interrupted = [] { return false; };
};

// INVALID_ARGUMENT. `clock` outlives the result.
Result<std::unique_ptr<Store>> OpenStore(const StoreOptions& options, const Clock& clock);
Result<std::unique_ptr<Store>> NewS3Store(const S3Options& options, const Clock& clock);
std::unique_ptr<Store> NewDirectoryStore(std::string directory, bool shared_mount);
// Runs each request of `store` on a thread of its own, which Shutdown abandons. For a directory, whose calls never return on a hung mount.
std::unique_ptr<Store> NewInterruptibleStore(std::unique_ptr<Store> store);

// Parses lines such as "AWS_ACCESS_KEY_ID=...", or the default profile of an AWS credentials file. No error shows a value.
Result<Credentials> ParseCredentials(std::string_view text);
Result<Credentials> ReadCredentials(const std::string& path);
// INVALID_ARGUMENT says what to set.
Status CheckCredentials(const Credentials& credentials);

}  // namespace flotilla::objects
