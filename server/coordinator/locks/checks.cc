#include "server/coordinator/locks/checks.h"

#include <algorithm>
#include <set>

#include "server/coordinator/locks/limits.h"
#include "server/errors/refusal.h"

namespace flotilla::locks {
namespace {

Status CheckText(std::string_view field, std::string_view text, size_t bytes_max) {
  FLOTILLA_RETURN_IF_ERROR(CheckLimit(field, "bytes", text.size(), bytes_max));
  if (std::none_of(text.begin(), text.end(), [](unsigned char letter) { return letter < 0x20 || letter == 0x7F; })) return {};
  return InvalidField(field, Quoted(text) + " has a control character; leave it out");
}

// 0 stands for the default.
Status CheckBetween(std::string_view field, int32_t value, int32_t min, int32_t max) {
  if (value == 0 || (min <= value && value <= max)) return {};
  return InvalidField(field, "is " + std::to_string(value) + "; give " + std::to_string(min) + " to " + std::to_string(max));
}

Status CheckNotNegative(std::string_view field, int64_t value) {
  return value >= 0 ? Status() : InvalidField(field, "is " + std::to_string(value) + "; it cannot be negative");
}

Status CheckPrefix(std::string_view field, std::string_view prefix) {
  if (IsEveryRoot(prefix)) return InvalidField(field, Quoted(prefix) + " has no first part; write it like \"/billing\"");
  FLOTILLA_RETURN_IF_ERROR(CheckText(field, prefix, limits::kPathBytesMax));
  if (prefix.front() != '/')
    return InvalidField(field, Quoted(prefix) + " does not begin with '/'; write " + Quoted("/" + std::string(prefix)));
  if (prefix.contains("//")) return InvalidField(field, Quoted(prefix) + " has an empty part; write one '/' for two");
  return {};
}

Status CheckSession(std::string_view session) {
  if (session.empty()) return InvalidField("session", "is missing; OpenSession gives one");
  return CheckLimit("session", "bytes", session.size(), limits::kIdBytesMax);
}

Status CheckPathInRoot(std::string_view field, std::string_view path, std::string_view root) {
  FLOTILLA_RETURN_IF_ERROR(CheckPath(field, path));
  if (RootOf(path) == root) return {};
  return InvalidField(field,
                      Quoted(path) + " is not under " + Quoted(root) + "; the keys and the lock of one write have the same first part");
}

Status CheckMode(const v1::LockRequest& request) {
  if (!v1::LockMode_IsValid(request.mode())) return InvalidField("mode", std::to_string(request.mode()) + " is not known to this broker");
  FLOTILLA_RETURN_IF_ERROR(CheckBetween("permits", request.permits(), 1, limits::kPermitsMax));
  const bool semaphore = request.mode() == v1::LOCK_MODE_SEMAPHORE;
  if (request.mode() == v1::LOCK_MODE_UNSPECIFIED || semaphore == (request.permits() != 0)) return {};
  return InvalidField("permits", semaphore ? "is missing; say how many may hold the semaphore" : "is only for a semaphore; leave it out");
}

Status CheckWrite(const v1::KeyWrite& write, std::string_view root) {
  FLOTILLA_RETURN_IF_ERROR(CheckPathInRoot("key", write.key(), root));
  FLOTILLA_RETURN_IF_ERROR(CheckLimit("value", "bytes", write.value().size(), limits::kValueBytesMax));
  if (!write.remove() || (write.value().empty() && write.session().empty())) return {};
  return InvalidField("remove", "of key " + Quoted(write.key()) + " comes with a value or a session; set the key or delete it");
}

Status CheckCondition(const v1::KeyExpectation& condition, std::string_view root) {
  FLOTILLA_RETURN_IF_ERROR(CheckPathInRoot("key", condition.key(), root));
  if (condition.has_revision() || condition.has_value()) return CheckNotNegative("revision", condition.revision());
  return InvalidField("conditions", "expect nothing of key " + Quoted(condition.key()) + "; give a revision or a value");
}

}  // namespace

Status CheckLimit(std::string_view field, std::string_view what, size_t value, size_t limit) {
  if (value <= limit) return {};
  return OverLimit(field,
                   std::string(field) + ": " + std::to_string(value) + " " + std::string(what) + "; the limit is " + std::to_string(limit),
                   value, limit);
}

Status CheckPath(std::string_view field, std::string_view path) {
  FLOTILLA_RETURN_IF_ERROR(CheckPrefix(field, path));
  return path.back() == '/' ? InvalidField(field, Quoted(path) + " ends in '/'; leave that out") : Status();
}

Status CheckFence(std::string_view name, int64_t token) {
  FLOTILLA_RETURN_IF_ERROR(CheckPath("fence.name", name));
  return token > 0 ? Status()
                   : InvalidField("fence.token", "is " + std::to_string(token) + "; give the token of a lock (a semaphore has none)");
}

Status Check(const v1::OpenSessionRequest& request) {
  FLOTILLA_RETURN_IF_ERROR(CheckPrefix("path", request.path()));
  FLOTILLA_RETURN_IF_ERROR(CheckBetween("ttl_ms", request.ttl_ms(), limits::kTtlMsMin, limits::kTtlMsMax));
  return CheckText("owner", request.owner(), limits::kOwnerBytesMax);
}

Status Check(const v1::KeepAliveRequest& request) {
  FLOTILLA_RETURN_IF_ERROR(CheckPrefix("path", request.path()));
  return CheckSession(request.session());
}

Status Check(const v1::CloseSessionRequest& request) {
  FLOTILLA_RETURN_IF_ERROR(CheckPrefix("path", request.path()));
  return CheckSession(request.session());
}

Status Check(const v1::LockRequest& request) {
  FLOTILLA_RETURN_IF_ERROR(CheckPath("name", request.name()));
  FLOTILLA_RETURN_IF_ERROR(CheckSession(request.session()));
  FLOTILLA_RETURN_IF_ERROR(CheckMode(request));
  FLOTILLA_RETURN_IF_ERROR(CheckText("owner", request.owner(), limits::kOwnerBytesMax));
  FLOTILLA_RETURN_IF_ERROR(CheckText("claim", request.claim(), limits::kIdBytesMax));
  return CheckNotNegative("max_wait_ms", request.max_wait_ms());
}

Status Check(const v1::UnlockRequest& request) {
  FLOTILLA_RETURN_IF_ERROR(CheckPath("name", request.name()));
  return CheckSession(request.session());
}

Status Check(const v1::ForceUnlockRequest& request) { return CheckPath("name", request.name()); }

Status Check(const v1::DescribeLockRequest& request) { return CheckPath("name", request.name()); }

Status Check(const v1::ListLocksRequest& request) {
  if (!IsEveryRoot(request.prefix())) FLOTILLA_RETURN_IF_ERROR(CheckPrefix("prefix", request.prefix()));
  if (!request.page_token().empty()) FLOTILLA_RETURN_IF_ERROR(CheckPath("page_token", request.page_token()));
  return CheckBetween("page_size", request.page_size(), 1, limits::kPageSizeMax);
}

Status Check(const v1::GetRequest& request) { return CheckPath("key", request.key()); }

Status Check(const v1::RangeRequest& request) {
  FLOTILLA_RETURN_IF_ERROR(CheckPrefix("prefix", request.prefix()));
  if (!request.page_token().empty()) FLOTILLA_RETURN_IF_ERROR(CheckPath("page_token", request.page_token()));
  return CheckBetween("page_size", request.page_size(), 1, limits::kPageSizeMax);
}

Status Check(const v1::ListRootsRequest& request) {
  if (!request.page_token().empty()) FLOTILLA_RETURN_IF_ERROR(CheckPath("page_token", request.page_token()));
  return CheckBetween("page_size", request.page_size(), 1, limits::kPageSizeMax);
}

Status Check(const v1::TransactRequest& request) {
  if (request.writes().empty()) return InvalidField("writes", "are missing; give at least one");
  FLOTILLA_RETURN_IF_ERROR(CheckLimit("writes", "keys", static_cast<size_t>(request.writes_size()), limits::kTransactionKeysMax));
  FLOTILLA_RETURN_IF_ERROR(CheckLimit("conditions", "keys", static_cast<size_t>(request.conditions_size()), limits::kTransactionKeysMax));
  const std::string_view root = RootOf(request.writes(0).key());
  std::set<std::string_view> written;
  for (const v1::KeyWrite& write : request.writes()) {
    FLOTILLA_RETURN_IF_ERROR(CheckWrite(write, root));
    if (!written.insert(write.key()).second) return InvalidField("writes", "have key " + Quoted(write.key()) + " twice; write it once");
  }
  for (const v1::KeyExpectation& condition : request.conditions()) FLOTILLA_RETURN_IF_ERROR(CheckCondition(condition, root));
  if (request.has_fence()) {
    FLOTILLA_RETURN_IF_ERROR(CheckFence(request.fence().name(), request.fence().token()));
    FLOTILLA_RETURN_IF_ERROR(CheckPathInRoot("fence.name", request.fence().name(), root));
  }
  FLOTILLA_RETURN_IF_ERROR(CheckText("request_id", request.request_id(), limits::kIdBytesMax));
  return CheckLimit("request", "bytes in one transaction", request.ByteSizeLong(), limits::kTransactionBytesMax);
}

Status Check(const v1::WatchRequest& request) {
  if (request.key().empty() == request.prefix().empty())
    return InvalidField("key", "or prefix says what to watch; give exactly one of them");
  FLOTILLA_RETURN_IF_ERROR(request.key().empty() ? CheckPrefix("prefix", request.prefix()) : CheckPath("key", request.key()));
  FLOTILLA_RETURN_IF_ERROR(CheckNotNegative("start_revision", request.start_revision()));
  return CheckBetween("heartbeat_ms", request.heartbeat_ms(), limits::kHeartbeatMsMin, limits::kHeartbeatMsMax);
}

}  // namespace flotilla::locks
