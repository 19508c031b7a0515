#include "storage/objects/s3_protocol.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>
#include <cstring>
#include <ctime>
#include <optional>
#include <utility>

#include "storage/base/base64.h"
#include "storage/base/text.h"
#include "storage/tls/digests.h"

namespace flotilla::objects {
namespace {

constexpr std::string_view kUrlUnreserved = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~";
constexpr size_t kS3MessageBytesMax = 300;

bool IsUrlUnreserved(std::string_view text, std::string_view also = "") {
  return std::all_of(text.begin(), text.end(), [also](char c) { return kUrlUnreserved.contains(c) || also.contains(c); });
}

// The content of the next element `tag`, which has no attributes. Advances `xml` past it.
std::optional<std::string_view> TakeXmlElement(std::string_view* xml, const std::string& tag) {
  const size_t open = xml->find("<" + tag + ">");
  const size_t close = xml->find("</" + tag + ">", open);
  if (close == std::string_view::npos) return std::nullopt;
  const size_t first = open + tag.size() + 2;
  const std::string_view content = xml->substr(first, close - first);
  xml->remove_prefix(close + tag.size() + 3);
  return content;
}

// The ASCII character that "&NAME;" stands for.
std::optional<char> XmlEntity(std::string_view name) {
  constexpr std::pair<std::string_view, char> kNamed[] = {{"amp", '&'}, {"lt", '<'}, {"gt", '>'}, {"quot", '"'}, {"apos", '\''}};
  for (const auto& [known, character] : kNamed) {
    if (name == known) return character;
  }
  if (!name.starts_with('#')) return std::nullopt;
  const bool hex = name.starts_with("#x");
  const unsigned code = ParseNumber<unsigned>(name.substr(hex ? 2 : 1), hex ? 16 : 10).value_or(0);
  return code > 0 && code < 128 ? std::optional(static_cast<char>(code)) : std::nullopt;
}

std::optional<ObjectInfo> ParseS3Object(std::string_view xml) {
  ObjectInfo object{.name = XmlText(xml, "Key")};
  const std::string size = XmlText(xml, "Size");
  const std::optional<int64_t> modified_time_ms = ParseIsoTime(XmlText(xml, "LastModified"));
  if (object.name.empty() || std::from_chars(size.data(), size.data() + size.size(), object.size_bytes).ec != std::errc() ||
      !modified_time_ms) {
    return std::nullopt;
  }
  object.modified_time_ms = *modified_time_ms;
  return object;
}

// As in 20130524T000000Z.
std::string S3Timestamp(int64_t time_ms) {
  const std::time_t seconds = time_ms / 1000;
  std::tm utc = {};
  gmtime_r(&seconds, &utc);
  std::array<char, 32> text{};
  return {text.data(), std::strftime(text.data(), text.size(), "%Y%m%dT%H%M%SZ", &utc)};
}

bool IsS3Endpoint(std::string_view url) {
  for (const std::string_view scheme : {"http://", "https://"}) {
    if (!url.starts_with(scheme)) continue;
    const std::string_view rest = url.substr(scheme.size());
    const std::string_view host = rest.substr(0, rest.find('/'));
    return !host.empty() && IsUrlUnreserved(host, ":[]") && IsUrlUnreserved(rest.substr(host.size()), "/") && !rest.contains("//") &&
           !rest.contains("/.");
  }
  return false;
}

Status CheckS3Settings(const S3Settings& settings, const std::string& endpoint) {
  const std::string host = endpoint.empty() ? "" : endpoint.substr(endpoint.find("//") + 2);
  const bool is_address = host.starts_with('[') || (!host.empty() && host.find_first_not_of("0123456789.:") >= host.find('/'));
  if (settings.addressing == S3Addressing::kVirtual && is_address) {
    return Status(Reason::kInvalidArgument, "virtual-hosted style needs an S3 endpoint with a host name, and not an IP address");
  }
  if (!settings.kms_key_id.empty() && settings.encryption != S3Encryption::kKms) {
    return Status(Reason::kInvalidArgument, "a KMS key id needs the S3 encryption 'kms'");
  }
  if (!IsUrlUnreserved(settings.kms_key_id, ":/")) {
    return Status(Reason::kInvalidArgument, "'" + EscapeBytes(settings.kms_key_id) + "' is not the id, the ARN or the alias of a KMS key");
  }
  const std::string storage_class = S3UploadHeaders(settings)["x-amz-storage-class"];
  if (!IsUrlUnreserved(storage_class) || storage_class == "GLACIER" || storage_class == "DEEP_ARCHIVE") {
    return Status(Reason::kInvalidArgument, "'" + EscapeBytes(settings.storage_class) +
                                                "' is not a storage class with immediate reads, such as STANDARD_IA or GLACIER_IR");
  }
  return {};
}

}  // namespace

Status CheckS3Options(const S3Options& options) {
  if (options.bucket.empty() || options.bucket.front() == '.' || !IsUrlUnreserved(options.bucket)) {
    return Status(Reason::kInvalidArgument, "'" + options.bucket + "' is not a bucket name; write s3://BUCKET/PREFIX");
  }
  const std::string path = "/" + S3KeyPrefix(options);
  const auto has = [&path](const char* part) { return path.contains(part); };
  if (has("//") || has("/./") || has("/../")) {
    return Status(Reason::kInvalidArgument,
                  "the prefix '" + options.prefix + "' has an empty part, '.' or '..'; write s3://BUCKET/FOLDER/FOLDER");
  }
  if (!IsUrlUnreserved(path, "/=+,:@!()")) {
    return Status(Reason::kInvalidArgument,
                  "the prefix '" + options.prefix + "' is not supported; use letters, digits and - . _ ~ / = + , : @ ! ( )");
  }
  if (!options.endpoint.empty() && !IsS3Endpoint(options.endpoint)) {
    return Status(
        Reason::kInvalidArgument,
        "the S3 endpoint must begin with https:// or http://, as in https://HOST:PORT, and have no credentials, query, '//' or '/.'");
  }
  if (options.region.empty() || !IsUrlUnreserved(options.region)) {
    return Status(Reason::kInvalidArgument, "'" + options.region + "' is not a region; set AWS_REGION");
  }
  return CheckS3Settings(options.settings, options.endpoint);
}

std::string AwsDomain(const std::string& region) { return region + (region.starts_with("cn-") ? ".amazonaws.com.cn" : ".amazonaws.com"); }

std::string S3BucketUrl(const S3Options& options) {
  std::string url = options.endpoint.empty() ? "https://s3." + AwsDomain(options.region) : options.endpoint;
  if (!url.ends_with('/')) url += '/';
  const S3Addressing addressing = options.settings.addressing;
  const bool is_virtual =
      addressing == S3Addressing::kAuto ? options.endpoint.empty() && !options.bucket.contains('.') : addressing == S3Addressing::kVirtual;
  return is_virtual ? url.insert(url.find("//") + 2, options.bucket + ".") : url + options.bucket + "/";
}

std::string S3KeyPrefix(const S3Options& options) {
  return options.prefix.empty() || options.prefix.ends_with('/') ? options.prefix : options.prefix + "/";
}

std::string S3ListQuery(const std::string& key_prefix, const std::string& continuation_token) {
  const std::string token = continuation_token.empty() ? "" : "continuation-token=" + PercentEncoded(continuation_token) + "&";
  return "?" + token + "list-type=2&prefix=" + PercentEncoded(key_prefix);
}

S3Headers S3UploadHeaders(const S3Settings& settings) {
  S3Headers headers;
  if (settings.encryption != S3Encryption::kNone) {
    headers["x-amz-server-side-encryption"] = settings.encryption == S3Encryption::kKms ? "aws:kms" : "AES256";
  }
  if (!settings.kms_key_id.empty()) headers["x-amz-server-side-encryption-aws-kms-key-id"] = settings.kms_key_id;
  for (const unsigned char c : settings.storage_class) headers["x-amz-storage-class"] += static_cast<char>(std::toupper(c));
  return headers;
}

std::vector<std::string> S3SignedHeaders(const std::string& region, const Credentials& credentials, const S3Message& message) {
  const std::string url(message.url.substr(message.url.find("://") + 3));
  const size_t path = url.find('/');
  const size_t query = std::min(url.find('?'), url.size());
  const std::string time = S3Timestamp(message.time_ms);
  const std::string body_digest = tls::Sha256(message.body);
  const std::string body_hash = ToHex(body_digest);

  S3Headers fields = message.headers;
  fields.insert({{"host", url.substr(0, path)}, {"x-amz-content-sha256", body_hash}, {"x-amz-date", time}});
  if (message.with_checksum) fields["x-amz-checksum-sha256"] = ToBase64(body_digest);
  if (!credentials.session_token.empty()) fields["x-amz-security-token"] = credentials.session_token;

  std::vector<std::string> headers;
  std::string names;
  std::string canonical = std::string(message.method) + "\n" + url.substr(path, query - path) + "\n";
  canonical += url.substr(std::min(query + 1, url.size())) + "\n";
  for (const auto& [name, value] : fields) {
    headers.push_back(std::string(name).append(": ").append(value));
    names.append(names.empty() ? "" : ";").append(name);
    canonical.append(name).append(":").append(value).append("\n");
  }
  canonical += "\n" + names + "\n" + body_hash;

  const std::string day = time.substr(0, 8);
  const std::string scope = day + "/" + region + "/s3/aws4_request";
  const std::string text = "AWS4-HMAC-SHA256\n" + time + "\n" + scope + "\n" + ToHex(tls::Sha256(canonical));
  std::string signature = "AWS4" + credentials.secret_access_key;
  for (const std::string_view part : std::array<std::string_view, 5>{day, region, "s3", "aws4_request", text}) {
    signature = tls::HmacSha256(signature, part);
  }
  headers.push_back("authorization: AWS4-HMAC-SHA256 Credential=" + credentials.access_key_id + "/" + scope + ", SignedHeaders=" + names +
                    ", Signature=" + ToHex(signature));
  return headers;
}

Result<S3Page> ParseS3Page(std::string_view xml) {
  const Status invalid = StoreError(Failure::kUnavailable, "the response is not a complete ListObjectsV2 result; check the S3 endpoint");
  if (!xml.contains("</ListBucketResult>")) return invalid;
  S3Page page;
  if (XmlText(xml, "IsTruncated") == "true") {
    page.continuation_token = XmlText(xml, "NextContinuationToken");
    if (page.continuation_token.empty()) return invalid;
  }
  while (const std::optional<std::string_view> contents = TakeXmlElement(&xml, "Contents")) {
    std::optional<ObjectInfo> object = ParseS3Object(*contents);
    if (!object) return invalid;
    page.objects.push_back(std::move(*object));
  }
  return page;
}

Status S3ResponseError(long status, std::string_view xml, const std::string& bucket_region) {
  const std::string code = XmlText(xml, "Code");
  std::string said = (code + " " + XmlText(xml, "Message")).substr(0, kS3MessageBytesMax);
  std::erase_if(said, [](char c) { return c < ' ' || c > '~'; });
  const std::string message = "HTTP " + std::to_string(status) + (code.empty() ? "" : " " + said);
  if ((status >= 500 && status != 501) || status == 408 || status == 429 || code == "RequestTimeout" || code == "SlowDown" ||
      code == "OperationAborted" || code == "KMS.ThrottlingException" || code == "ThrottlingException") {
    return StoreError(Failure::kTransient, message);
  }
  // MinIO reports a missing KMS key with status 404, which must not pass for a missing object.
  if (code.starts_with("KMS.") || code.starts_with("kms:")) return StoreError(Failure::kDenied, message + "; check the KMS key");
  if (status == 404) return StoreError(Failure::kNotFound, message);
  if (code == "InvalidObjectState") {
    return StoreError(Failure::kArchived, message + "; the object is archived: restore it, and remove the rule that archives objects");
  }
  if (code == "RequestTimeTooSkewed") {
    return StoreError(Failure::kMisconfigured, message + "; this machine's clock differs from the store's, so synchronize it");
  }
  if (status / 100 == 3 || code == "AuthorizationHeaderMalformed" || code == "IllegalLocationConstraintException") {
    const std::string region = bucket_region.empty() ? XmlText(xml, "Region") : bucket_region;
    const bool named = !region.empty() && region.size() < kS3MessageBytesMax && IsUrlUnreserved(region);
    return StoreError(Failure::kMisconfigured,
                      message + (named ? "; the bucket is in the region " + region + ": set AWS_REGION, or a node's tier.s3_region, to it"
                                       : "; check AWS_REGION and the S3 endpoint"));
  }
  if (IsExpiredTokenError(xml)) return StoreError(Failure::kDenied, message + "; the temporary credentials have expired");
  if (status == 401 || status == 403) {
    return StoreError(Failure::kDenied, message + "; check the AWS credentials and the bucket's policy");
  }
  return StoreError(Failure::kRejected, message);
}

bool IsExpiredTokenError(std::string_view xml) { return XmlText(xml, "Code") == "ExpiredToken"; }

std::string XmlText(std::string_view xml, const std::string& tag) {
  std::string text;
  for (std::string_view rest = TakeXmlElement(&xml, tag).value_or(""); !rest.empty();) {
    const size_t end = rest.front() == '&' ? rest.find(';') : std::string_view::npos;
    const std::optional<char> entity = end == std::string_view::npos ? std::nullopt : XmlEntity(rest.substr(1, end - 1));
    text += entity.value_or(rest.front());
    rest.remove_prefix(entity ? end + 1 : 1);
  }
  return text;
}

std::optional<int64_t> ParseIsoTime(const std::string& text) {
  std::tm time = {};
  const char* rest = strptime(text.c_str(), "%Y-%m-%dT%H:%M:%S", &time);
  if (rest != nullptr) rest += std::strspn(rest, ".0123456789");
  if (rest != nullptr && *rest != '\0') rest = strptime(rest, "%z", &time);
  if (rest == nullptr || *rest != '\0') return std::nullopt;
  const int64_t offset_seconds = time.tm_gmtoff;  // timegm clears it
  return (int64_t{timegm(&time)} - offset_seconds) * 1000;
}

}  // namespace flotilla::objects
