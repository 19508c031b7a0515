// A Store in an S3 bucket.
#include <curl/curl.h>

#include <algorithm>
#include <atomic>
#include <mutex>
#include <set>
#include <thread>
#include <utility>

#include "storage/base/coding.h"
#include "storage/base/random.h"
#include "storage/objects/s3_protocol.h"
#include "storage/objects/stores.h"
#include "storage/tls/digests.h"

namespace flotilla::objects {
namespace {

// A request is retried until it had this many attempts and S3Options.timeout has passed.
constexpr int kS3AttemptsMin = 3;
constexpr Duration kS3BackoffMin = std::chrono::milliseconds(50);
constexpr Duration kS3BackoffMax = std::chrono::seconds(5);
constexpr Duration kS3InterruptGrace = std::chrono::seconds(2);
// An attempt fails when it is slower than this for S3Options.timeout. Its deadline is twice the timeout, plus its size at this speed.
constexpr long kS3BytesPerSecondMin = 16L << 10;
constexpr long kS3DeadlineSecondsMax = 24L * 60 * 60;  // libcurl rejects a value that overflows in milliseconds
// A page lists 1,000 keys of at most 1 KiB. An error's body is much smaller.
constexpr size_t kS3XmlBytesMax = size_t{16} << 20;
constexpr long kS3ReceiveBufferBytes = 256L << 10;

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
  std::optional<ByteRange> range = {};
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

// libcurl calls this at least once a second, and ends the transfer unless it returns 0.
int S3TransferEnds(void* ends, curl_off_t, curl_off_t, curl_off_t, curl_off_t) {
  return (*static_cast<std::function<bool()>*>(ends))() ? 1 : 0;
}

Status S3TransferError(CURLcode code, const char* detail) {
  const bool permanent = code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE || code == CURLE_URL_MALFORMAT ||
                         code == CURLE_UNSUPPORTED_PROTOCOL;
  return StoreError(permanent ? Failure::kUnavailable : Failure::kTransient, *detail != '\0' ? detail : curl_easy_strerror(code));
}

class S3Store final : public Store {
 public:
  S3Store(S3Options options, const Clock& clock)
      : options_(std::move(options)), clock_(clock), url_(S3BucketUrl(options_)), prefix_(S3KeyPrefix(options_)) {}

  Status Put(const std::string& name, const Bytes& content) override {
    FLOTILLA_RETURN_IF_ERROR(CheckObjectName(name));
    return Prefixed(Send({.method = "PUT", .target = prefix_ + name, .body = &content}).status(), "cannot write " + Shown(name));
  }

  Result<Bytes> Get(const std::string& name, size_t bytes_max) override {
    FLOTILLA_RETURN_IF_ERROR(CheckObjectName(name));
    Result<Bytes> content = Send({.target = prefix_ + name, .response_bytes_max = bytes_max});
    if (!content.ok()) return Prefixed(content.status(), "cannot read " + Shown(name));
    if (content->size() > bytes_max) return ObjectTooLarge(name, bytes_max);
    return content;
  }

  Result<Bytes> GetRange(const std::string& name, ByteRange range) override {
    FLOTILLA_RETURN_IF_ERROR(CheckObjectName(name));
    Result<Bytes> content = Send({.target = prefix_ + name, .response_bytes_max = range.bytes, .range = range});
    if (!content.ok()) return Prefixed(content.status(), "cannot read " + Shown(name));
    return content;
  }

  Result<std::vector<ObjectInfo>> List(const std::string& folder, size_t count_max) override {
    FLOTILLA_RETURN_IF_ERROR(CheckObjectName(folder + "x"));
    const std::string where = "cannot list " + Shown(folder);
    std::vector<ObjectInfo> objects;
    std::set<std::string> tokens;
    std::string token;
    do {
      if (!tokens.insert(token).second) {
        return StoreError(Failure::kUnavailable, where + ": the server repeats a continuation token");
      }
      const Result<Bytes> xml = Send({.target = S3ListQuery(prefix_ + folder, token)});
      if (!xml.ok()) return Prefixed(xml.status(), where);
      Result<S3Page> page = ParseS3Page(xml->view());
      if (!page.ok()) return Prefixed(page.status(), where);
      for (ObjectInfo& object : page->objects) {
        if (!object.name.starts_with(prefix_ + folder)) continue;
        object.name.erase(0, prefix_.size());
        if (CheckObjectName(object.name).ok()) objects.push_back(std::move(object));
      }
      token = page->continuation_token;
    } while (!token.empty() && objects.size() < count_max);
    std::sort(objects.begin(), objects.end(), [](const ObjectInfo& a, const ObjectInfo& b) { return a.name < b.name; });
    objects.resize(std::min(objects.size(), count_max));
    return objects;
  }

  Status Delete(const std::string& name) override {
    FLOTILLA_RETURN_IF_ERROR(CheckObjectName(name));
    const Result<Bytes> response = Send({.method = "DELETE", .target = prefix_ + name});
    return FailureOf(response.status()) == Failure::kNotFound ? Status() : Prefixed(response.status(), "cannot delete " + Shown(name));
  }

  void Shutdown() override { shut_down_ = true; }

 private:
  std::string Shown(const std::string& name) const { return "s3://" + options_.bucket + "/" + prefix_ + name; }

  bool GivesUp() const { return shut_down_ || options_.interrupted(); }

  // Every request is idempotent.
  Result<Bytes> Send(const S3Request& request) {
    CurlHandle handle = TakeHandle();
    if (!handle) return StoreError(Failure::kUnavailable, "libcurl cannot be initialized");
    Random jitter(GetLittle<uint64_t>(tls::SecretBytes(sizeof(uint64_t)).data()));
    const MonotonicTime deadline = clock_.Now() + options_.timeout;
    Duration backoff = kS3BackoffMin;
    for (int attempt = 1;; ++attempt) {
      Result<Bytes> response = Attempt(handle.get(), request);
      if (FailureOf(response.status()) != Failure::kTransient || GivesUp()) {
        const std::lock_guard lock(mutex_);
        idle_.push_back(std::move(handle));
        return response;
      }
      if (attempt >= kS3AttemptsMin && clock_.Now() >= deadline) {
        return Prefixed(response.status(), "after " + std::to_string(attempt) + " attempts");
      }
      Duration pause = backoff * static_cast<int64_t>(jitter.Between(50, 100)) / 100;
      for (; pause > Duration::zero() && !GivesUp(); pause -= kS3BackoffMin) std::this_thread::sleep_for(std::min(pause, kS3BackoffMin));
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

  std::unique_ptr<curl_slist, CurlFree> Headers(const S3Request& request, const Credentials& credentials) const {
    const std::string url = url_ + request.target;
    const std::string_view body = request.body != nullptr ? request.body->view() : "";
    curl_slist* list = request.body != nullptr ? curl_slist_append(nullptr, "content-type: application/octet-stream") : nullptr;
    for (const std::string& header : S3SignedHeaders(
             options_.region, credentials, {.method = request.method, .url = url, .body = body, .time_ms = clock_.WallMillis()})) {
      list = curl_slist_append(list, header.c_str());
    }
    if (const std::optional<ByteRange>& range = request.range) {
      const std::string last = std::to_string(range->position + range->bytes - 1);
      list = curl_slist_append(list, ("range: bytes=" + std::to_string(range->position) + "-" + last).c_str());
    }
    return std::unique_ptr<curl_slist, CurlFree>(list);
  }

  Result<Bytes> Attempt(CURL* curl, const S3Request& request) {
    const Result<Credentials> credentials =
        options_.credentials_file.empty() ? options_.credentials : ReadCredentials(options_.credentials_file);
    if (!credentials.ok()) return StoreError(Failure::kDenied, std::string(credentials.status().message()));
    const auto headers = Headers(request, *credentials);
    const long timeout_s = std::max<long>(1, std::chrono::ceil<std::chrono::seconds>(options_.timeout).count());
    const size_t bytes = request.body != nullptr ? request.body->size() : request.response_bytes_max;
    const long deadline_s = 2 * timeout_s + static_cast<long>(bytes / kS3BytesPerSecondMin);
    S3Body body{.content = {}, .bytes_max = std::max(request.response_bytes_max, kS3XmlBytesMax)};
    if (request.range) body.content.reserve(request.range->bytes);
    std::function<bool()> ends = [this, grace_end = clock_.Now() + kS3InterruptGrace] {
      return shut_down_ || (options_.interrupted() && clock_.Now() > grace_end);
    };
    char detail[CURL_ERROR_SIZE] = "";
    curl_easy_setopt(curl, CURLOPT_URL, (url_ + request.target).c_str());
    curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, request.method);
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers.get());
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, timeout_s);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT, std::min(deadline_s, kS3DeadlineSecondsMax));
    curl_easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, kS3BytesPerSecondMin);
    curl_easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, timeout_s);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, detail);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, &ReceiveS3Body);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, &body);
    curl_easy_setopt(curl, CURLOPT_BUFFERSIZE, kS3ReceiveBufferBytes);
    curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, &S3TransferEnds);
    curl_easy_setopt(curl, CURLOPT_XFERINFODATA, &ends);
    if (!options_.ca_file.empty()) curl_easy_setopt(curl, CURLOPT_CAINFO, options_.ca_file.c_str());
    if (request.body != nullptr) {
      curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body->size()));
      curl_easy_setopt(curl, CURLOPT_POSTFIELDS, request.body->empty() ? "" : request.body->data());  // null would read stdin
    }
    const CURLcode code = curl_easy_perform(curl);
    long status = 0;
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    curl_easy_reset(curl);  // forgets the pointers above, and keeps the connection
    if (request.range && status == 200) return StoreError(Failure::kRejected, "the server ignores the Range header");
    if (request.range && status == 416) return Bytes();  // the object ends before the range
    if (code == CURLE_WRITE_ERROR) return ObjectTooLarge("the response", body.bytes_max);
    if (code != CURLE_OK) return S3TransferError(code, detail);
    if (status / 100 != 2) return S3ResponseError(status, body.content);
    return Bytes(std::move(body.content));
  }

  const S3Options options_;
  const Clock& clock_;
  const std::string url_;
  const std::string prefix_;
  std::atomic<bool> shut_down_ = false;
  std::mutex mutex_;
  std::vector<CurlHandle> idle_;  // guarded by mutex_
};

}  // namespace

Result<std::unique_ptr<Store>> NewS3Store(const S3Options& options, const Clock& clock) {
  FLOTILLA_RETURN_IF_ERROR(CheckS3Options(options));
  return std::unique_ptr<Store>(std::make_unique<S3Store>(options, clock));
}

}  // namespace flotilla::objects
