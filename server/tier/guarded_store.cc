#include "server/tier/guarded_store.h"

#include <algorithm>

namespace flotilla::tier {
namespace {

// A request is stalled after this time, and one more second for each MiB.
constexpr Duration kRequestStalledAfter = std::chrono::seconds(30);

}  // namespace

template <typename Send>
auto GuardedStore::Timed(const std::string& what, uint64_t bytes, const Send& send) {
  const MonotonicTime now = clock_.Now();
  const MonotonicTime stalled_at = now + kRequestStalledAfter + std::chrono::seconds(static_cast<int64_t>(bytes >> 20));
  std::list<StoreRequest>::iterator request;
  {
    const MutexLock lock(mutex_);
    request = in_flight_.insert(in_flight_.end(), {.what = what, .began = now, .stalled_at = stalled_at});
  }
  auto response = send();
  const MutexLock lock(mutex_);
  in_flight_.erase(request);
  return response;
}

std::optional<StoreRequest> GuardedStore::Stalled() const {
  const MonotonicTime now = clock_.Now();
  const MutexLock lock(mutex_);
  const auto stalled = std::ranges::find_if(in_flight_, [now](const StoreRequest& request) { return request.stalled_at <= now; });
  return stalled == in_flight_.end() ? std::nullopt : std::optional(*stalled);
}

StoreCounters GuardedStore::counters() const {
  return {.reads = reads_,
          .writes = writes_,
          .lists = lists_,
          .deletes = deletes_,
          .failures = failures_,
          .read_bytes = read_bytes_,
          .written_bytes = written_bytes_};
}

Status GuardedStore::Put(const std::string& name, const Bytes& content) {
  FLOTILLA_RETURN_IF_ERROR(CheckLease());
  Status status = Timed("write " + name, content.size(), [&] { return store_.Put(name, content); });
  Count(writes_, status);
  if (status.ok()) written_bytes_ += content.size();
  return status;
}

Result<Bytes> GuardedStore::Get(const std::string& name, size_t bytes_max) {
  return CountRead(Timed("read " + name, bytes_max, [&] { return store_.Get(name, bytes_max); }));
}

Result<Bytes> GuardedStore::GetRange(const std::string& name, objects::ByteRange range) {
  return CountRead(Timed("read " + name, range.bytes, [&] { return store_.GetRange(name, range); }));
}

Result<std::vector<objects::ObjectInfo>> GuardedStore::List(const std::string& folder, size_t count_max) {
  Result<std::vector<objects::ObjectInfo>> listed = Timed("list " + folder, 0, [&] { return store_.List(folder, count_max); });
  Count(lists_, listed.status());
  return listed;
}

Status GuardedStore::Delete(const std::string& name) {
  FLOTILLA_RETURN_IF_ERROR(CheckLease());
  Status status = Timed("delete " + name, 0, [&] { return store_.Delete(name); });
  Count(deletes_, status);
  return status;
}

Status GuardedStore::CheckLease() const {
  return leased() ? Status() : objects::StoreError(objects::Failure::kUnavailable, "this node has not read the cluster's marker recently");
}

void GuardedStore::Count(std::atomic<uint64_t>& requests, const Status& status) {
  ++requests;
  if (!status.ok()) ++failures_;
}

Result<Bytes> GuardedStore::CountRead(Result<Bytes> read) {
  Count(reads_, read.status());
  if (read.ok()) read_bytes_ += read->size();
  return read;
}

}  // namespace flotilla::tier
