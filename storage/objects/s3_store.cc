// A Store in an S3 bucket.
#include <algorithm>
#include <array>
#include <atomic>
#include <mutex>
#include <set>
#include <thread>
#include <utility>

#include "storage/base/coding.h"
#include "storage/base/random.h"
#include "storage/base/text.h"
#include "storage/http/http_client.h"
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
// A page lists 1,000 keys of at most 1 KiB. An error's body is much smaller.
constexpr size_t kS3XmlBytesMax = size_t{16} << 20;

struct S3Request {
  const char* method = "GET";
  std::string target;  // a percent-encoded key, or a query
  const Bytes* body = nullptr;
  size_t response_bytes_max = 0;
  std::optional<ByteRange> range = {};
};

// Servers do not say which header of an upload they miss or reject.
Status WithUploadAdvice(const Status& error, const S3Settings& settings) {
  const std::string message(error.message());
  if (message.contains("AccessDenied")) {
    const bool is_encrypted = settings.encryption != S3Encryption::kNone;
    return StoreError(Failure::kDenied, message + (is_encrypted ? ", which may require another encryption or KMS key, and the key's policy"
                                                                : ", which may require --s3-encryption, or a node's tier.s3_encryption"));
  }
  const auto has = [&message](const char* code) { return message.contains(code); };
  constexpr std::array kRefusalsOfHeaders = {"SignatureDoesNotMatch", "NotImplemented", "InvalidArgument", "InvalidRequest", "hecksum"};
  if (!settings.checksum || std::ranges::none_of(kRefusalsOfHeaders, has)) return error;
  return StoreError(FailureOf(error).value_or(Failure::kRejected),
                    message + "; a store without S3's checksums needs --s3-checksum off, or a node's tier.s3_checksum: false");
}

class S3Store final : public Store {
 public:
  S3Store(S3Options options, const Clock& clock)
      : options_(std::move(options)),
        clock_(clock),
        url_(S3BucketUrl(options_)),
        prefix_(S3KeyPrefix(options_)),
        credentials_(NewCredentialProvider(options_.credentials, clock, options_.warn)) {}

  Status Put(const std::string& name, const Bytes& content) override {
    FLOTILLA_RETURN_IF_ERROR(CheckObjectName(name));
    return Prefixed(Send({.method = "PUT", .target = Key(name), .body = &content}).status(), "cannot write " + Shown(name));
  }

  Result<Bytes> Get(const std::string& name, size_t bytes_max) override {
    FLOTILLA_RETURN_IF_ERROR(CheckObjectName(name));
    Result<Bytes> content = Send({.target = Key(name), .response_bytes_max = bytes_max});
    if (!content.ok()) return Prefixed(content.status(), "cannot read " + Shown(name));
    if (content->size() > bytes_max) return ObjectTooLarge(name, bytes_max);
    return content;
  }

  Result<Bytes> GetRange(const std::string& name, ByteRange range) override {
    FLOTILLA_RETURN_IF_ERROR(CheckObjectName(name));
    Result<Bytes> content = Send({.target = Key(name), .response_bytes_max = range.bytes, .range = range});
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
    const Result<Bytes> response = Send({.method = "DELETE", .target = Key(name)});
    return FailureOf(response.status()) == Failure::kNotFound ? Status() : Prefixed(response.status(), "cannot delete " + Shown(name));
  }

  void Shutdown() override { shut_down_ = true; }

 private:
  std::string Shown(const std::string& name) const { return "s3://" + options_.bucket + "/" + prefix_ + name; }

  std::string Key(const std::string& name) const { return PercentEncoded(prefix_, "-._~/") + name; }

  bool GivesUp() const { return shut_down_ || options_.interrupted(); }

  // Every request is idempotent.
  Result<Bytes> Send(const S3Request& request) {
    std::unique_ptr<http_client::Session> session = TakeSession();
    Random jitter(GetLittle<uint64_t>(tls::SecretBytes(sizeof(uint64_t)).data()));
    const MonotonicTime deadline = clock_.Now() + options_.timeout;
    Duration backoff = kS3BackoffMin;
    for (int attempt = 1;; ++attempt) {
      Result<Bytes> response = Attempt(*session, request);
      if (FailureOf(response.status()) != Failure::kTransient || GivesUp()) {
        const std::lock_guard lock(mutex_);
        idle_.push_back(std::move(session));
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

  std::unique_ptr<http_client::Session> TakeSession() {
    const std::lock_guard lock(mutex_);
    if (idle_.empty()) return std::make_unique<http_client::Session>();
    std::unique_ptr<http_client::Session> session = std::move(idle_.back());
    idle_.pop_back();
    return session;
  }

  // The deadline of an attempt is twice the timeout, plus the time of its bytes at the lowest speed.
  http_client::Request Signed(const S3Request& request, const Credentials& credentials) const {
    const auto timeout = std::max(std::chrono::seconds(1), std::chrono::ceil<std::chrono::seconds>(options_.timeout));
    const size_t bytes = request.body != nullptr ? request.body->size() : request.response_bytes_max;
    http_client::Request sent{
        .url = url_ + request.target,
        .method = request.method,
        .ca_file = options_.ca_file,
        .response_bytes_max = std::max(request.response_bytes_max, kS3XmlBytesMax),
        .timeout = 2 * timeout + std::chrono::seconds(std::min<size_t>(bytes / http_client::kBytesPerSecondMin, INT32_MAX)),
        .stall_timeout = timeout,
        .response_header = "x-amz-bucket-region"};
    if (request.body != nullptr) sent.body = request.body->view();
    sent.headers = S3SignedHeaders(options_.region, credentials,
                                   {.method = request.method,
                                    .url = sent.url,
                                    .body = sent.body.value_or(""),
                                    .time_ms = clock_.WallMillis(),
                                    .headers = sent.body ? S3UploadHeaders(options_.settings) : S3Headers(),
                                    .with_checksum = sent.body && options_.settings.checksum});  // Object Lock requires one
    if (sent.body) sent.headers.emplace_back("content-type: application/octet-stream");
    if (const std::optional<ByteRange>& range = request.range) {
      sent.headers.push_back("range: bytes=" + std::to_string(range->position) + "-" + std::to_string(range->position + range->bytes - 1));
      sent.response_bytes_expected = range->bytes;
    }
    return sent;
  }

  Result<Bytes> Attempt(http_client::Session& session, const S3Request& request) {
    const MonotonicTime grace_end = clock_.Now() + kS3InterruptGrace;
    const Cancelled cancelled = [&] { return shut_down_ || (options_.interrupted() && clock_.Now() > grace_end); };
    FLOTILLA_ASSIGN_OR_RETURN(const Credentials credentials, credentials_->Get(cancelled));
    const http_client::Request sent = Signed(request, credentials);
    http_client::Response response = session.Send(sent, cancelled);
    // Status 200 has the whole object, which is right only if the range covers it.
    if (request.range && response.status == 200 && (request.range->position > 0 || response.body.size() > request.range->bytes)) {
      return StoreError(Failure::kRejected, "the server ignores the Range header");
    }
    if (request.range && response.status == 416) return Bytes();  // the object ends before the range
    switch (response.failure) {
      case http_client::Response::Failure::kTooLarge: return ObjectTooLarge("the response", sent.response_bytes_max);
      case http_client::Response::Failure::kPermanent: return StoreError(Failure::kUnavailable, response.error);
      case http_client::Response::Failure::kTransient: return StoreError(Failure::kTransient, response.error);
      case http_client::Response::Failure::kNone: break;
    }
    if (response.status / 100 == 2) return Bytes(std::move(response.body));
    const Status error = S3ResponseError(response.status, response.body, response.header);
    if (IsExpiredTokenError(response.body) && credentials_->Discard(credentials)) {
      return StoreError(Failure::kTransient, std::string(error.message()));
    }
    return sent.body ? WithUploadAdvice(error, options_.settings) : error;
  }

  const S3Options options_;
  const Clock& clock_;
  const std::string url_;
  const std::string prefix_;
  const std::unique_ptr<CredentialProvider> credentials_;
  std::atomic<bool> shut_down_ = false;
  std::mutex mutex_;
  std::vector<std::unique_ptr<http_client::Session>> idle_;  // guarded by mutex_
};

}  // namespace

Result<std::unique_ptr<Store>> NewS3Store(const S3Options& options, const Clock& clock) {
  FLOTILLA_RETURN_IF_ERROR(CheckS3Options(options));
  return std::unique_ptr<Store>(std::make_unique<S3Store>(options, clock));
}

}  // namespace flotilla::objects
