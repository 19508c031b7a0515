// An ObjectStore in an S3 bucket.
#include <curl/curl.h>

#include <algorithm>
#include <mutex>
#include <set>
#include <thread>
#include <utility>

#include "client/copy/backup/errors.h"
#include "client/copy/backup/object_store.h"
#include "client/copy/backup/s3_protocol.h"
#include "storage/base/coding.h"
#include "storage/base/random.h"
#include "storage/tls/digests.h"

namespace flotilla::copy {
namespace {

// A request is retried until it had this many attempts and S3Options.timeout has passed.
constexpr int kS3AttemptsMin = 3;
constexpr Duration kS3BackoffMin = std::chrono::milliseconds(50);
constexpr Duration kS3BackoffMax = std::chrono::seconds(5);
// A page lists 1,000 keys of at most 1 KiB. An error's body is much smaller.
constexpr size_t kS3XmlBytesMax = size_t{16} << 20;

struct CurlFree {
  void operator()(CURL* handle) const { curl_easy_cleanup(handle); }
  void operator()(curl_slist* list) const { curl_slist_free_all(list); }
};
using CurlHandle = std::unique_ptr<CURL, CurlFree>;

struct S3Request {
  const char* method = "GET";
  std::string target;  // a key or a query
  const Bytes* body = nullptr;
  size_t response_bytes_max = 0;
};

struct S3Body {
  std::string content;
  size_t bytes_max = 0;
};

size_t ReceiveS3Body(char* data, size_t /*one*/, size_t size, void* context) {
  auto* body = static_cast<S3Body*>(context);
  if (body->content.size() + size > body->bytes_max) return 0;
  body->content.append(data, size);
  return size;
}

Error S3TransferError(CURLcode code, const char* detail) {
  const bool permanent = code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE || code == CURLE_URL_MALFORMAT ||
                         code == CURLE_UNSUPPORTED_PROTOCOL;
  return Error(client::ErrorCode::kUnavailable, "STORE_FAILED", permanent ? client::Retry::kNever : client::Retry::kSafe,
               *detail != '\0' ? detail : curl_easy_strerror(code));
}

class S3Store final : public ObjectStore {
 public:
  S3Store(S3Options options, const Clock& clock)
      : options_(std::move(options)), clock_(clock), url_(S3BucketUrl(options_)), prefix_(S3KeyPrefix(options_)) {}

  Error Put(const std::string& name, const Bytes& content) override {
    if (Error error = CheckObjectName(name); !error.ok()) return error;
    return Send({.method = "PUT", .target = prefix_ + name, .body = &content}).error().Prefixed("cannot write " + Shown(name));
  }

  Result<Bytes> Get(const std::string& name, size_t bytes_max) override {
    if (Error error = CheckObjectName(name); !error.ok()) return error;
    Result<Bytes> content = Send({.target = prefix_ + name, .response_bytes_max = bytes_max});
    if (!content.ok()) return content.error().Prefixed("cannot read " + Shown(name));
    if (content->size() > bytes_max) return ObjectTooLarge(name, bytes_max);
    return content;
  }

  Result<std::vector<ObjectInfo>> List(const std::string& folder) override {
    if (Error error = CheckObjectName(folder + "x"); !error.ok()) return error;
    const std::string where = "cannot list " + Shown(folder);
    std::vector<ObjectInfo> objects;
    std::set<std::string> tokens;
    std::string token;
    do {
      if (!tokens.insert(token).second) {
        return BackupError(client::ErrorCode::kUnavailable, "STORE_FAILED", where + ": the server repeats a continuation token");
      }
      const Result<Bytes> xml = Send({.target = S3ListQuery(prefix_ + folder, token)});
      if (!xml.ok()) return xml.error().Prefixed(where);
      Result<S3Page> page = ParseS3Page(xml->view());
      if (!page.ok()) return page.error().Prefixed(where);
      for (ObjectInfo& object : page->objects) {
        if (!object.name.starts_with(prefix_ + folder)) continue;
        object.name.erase(0, prefix_.size());
        if (CheckObjectName(object.name).ok()) objects.push_back(std::move(object));
      }
      token = page->continuation_token;
    } while (!token.empty());
    std::sort(objects.begin(), objects.end(), [](const ObjectInfo& a, const ObjectInfo& b) { return a.name < b.name; });
    return objects;
  }

  Error Delete(const std::string& name) override {
    if (Error error = CheckObjectName(name); !error.ok()) return error;
    const Result<Bytes> response = Send({.method = "DELETE", .target = prefix_ + name});
    return response.error().code() == client::ErrorCode::kNotFound ? Error() : response.error().Prefixed("cannot delete " + Shown(name));
  }

 private:
  std::string Shown(const std::string& name) const { return "s3://" + options_.bucket + "/" + prefix_ + name; }

  // Every request is idempotent.
  Result<Bytes> Send(const S3Request& request) {
    CurlHandle handle = TakeHandle();
    if (!handle) return BackupError(client::ErrorCode::kInternal, "STORE_FAILED", "libcurl cannot be initialized");
    Random jitter(GetLittle<uint64_t>(tls::SecretBytes(sizeof(uint64_t)).data()));
    const MonotonicTime deadline = clock_.Now() + options_.timeout;
    Duration backoff = kS3BackoffMin;
    for (int attempt = 1;; ++attempt) {
      Result<Bytes> response = Attempt(handle.get(), request);
      if (response.ok() || response.error().retry() == client::Retry::kNever) {
        const std::lock_guard lock(mutex_);
        idle_.push_back(std::move(handle));
        return response;
      }
      if (attempt >= kS3AttemptsMin && clock_.Now() >= deadline) {
        return response.error().Prefixed("after " + std::to_string(attempt) + " attempts");
      }
      std::this_thread::sleep_for(backoff * static_cast<int64_t>(jitter.Between(50, 100)) / 100);
      backoff = std::min(2 * backoff, kS3BackoffMax);
    }
  }

  CurlHandle TakeHandle() {
    const std::lock_guard lock(mutex_);
    if (idle_.empty()) return CurlHandle(curl_easy_init());
    CurlHandle handle = std::move(idle_.back());
    idle_.pop_back();
    return handle;
  }

  std::unique_ptr<curl_slist, CurlFree> Headers(const S3Request& request) const {
    const std::string url = url_ + request.target;
    const std::string_view body = request.body != nullptr ? request.body->view() : "";
    curl_slist* list = request.body != nullptr ? curl_slist_append(nullptr, "content-type: application/octet-stream") : nullptr;
    for (const std::string& header :
         S3SignedHeaders(options_, {.method = request.method, .url = url, .body = body, .time_ms = clock_.WallMillis()})) {
      list = curl_slist_append(list, header.c_str());
    }
    return std::unique_ptr<curl_slist, CurlFree>(list);
  }

  Result<Bytes> Attempt(CURL* curl, const S3Request& request) const {
    const auto headers = Headers(request);
    const long timeout_s = std::max<long>(1, std::chrono::ceil<std::chrono::seconds>(options_.timeout).count());
    S3Body body{.content = {}, .bytes_max = std::max(request.response_bytes_max, kS3XmlBytesMax)};
    char detail[CURL_ERROR_SIZE] = "";
    curl_easy_setopt(curl, CURLOPT_URL, (url_ + request.target).c_str());
    curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, request.method);
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers.get());
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, timeout_s);
    curl_easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, 1L);
    curl_easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, timeout_s);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, detail);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, &ReceiveS3Body);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, &body);
    if (!options_.ca_file.empty()) curl_easy_setopt(curl, CURLOPT_CAINFO, options_.ca_file.c_str());
    if (request.body != nullptr) {
      curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body->size()));
      curl_easy_setopt(curl, CURLOPT_POSTFIELDS, request.body->empty() ? "" : request.body->data());  // null would read stdin
    }
    const CURLcode code = curl_easy_perform(curl);
    long status = 0;
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    curl_easy_reset(curl);  // forgets the pointers above, and keeps the connection
    if (code == CURLE_WRITE_ERROR) return ObjectTooLarge("the response", body.bytes_max);
    if (code != CURLE_OK) return S3TransferError(code, detail);
    if (status / 100 != 2) return S3ResponseError(status, body.content);
    return Bytes(std::move(body.content));
  }

  const S3Options options_;
  const Clock& clock_;
  const std::string url_;
  const std::string prefix_;
  std::mutex mutex_;
  std::vector<CurlHandle> idle_;  // guarded by mutex_
};

}  // namespace

Result<std::unique_ptr<ObjectStore>> NewS3Store(const S3Options& options, const Clock& clock) {
  if (Error error = CheckS3Options(options); !error.ok()) return error;
  return std::unique_ptr<ObjectStore>(std::make_unique<S3Store>(options, clock));
}

}  // namespace flotilla::copy
