#include "server/tier/guarded_store.h"

namespace flotilla::tier {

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
  Status status = store_.Put(name, content);
  Count(writes_, status);
  if (status.ok()) written_bytes_ += content.size();
  return status;
}

Result<Bytes> GuardedStore::Get(const std::string& name, size_t bytes_max) { return CountRead(store_.Get(name, bytes_max)); }

Result<Bytes> GuardedStore::GetRange(const std::string& name, objects::ByteRange range) { return CountRead(store_.GetRange(name, range)); }

Result<std::vector<objects::ObjectInfo>> GuardedStore::List(const std::string& folder, size_t count_max) {
  Result<std::vector<objects::ObjectInfo>> listed = store_.List(folder, count_max);
  Count(lists_, listed.status());
  return listed;
}

Status GuardedStore::Delete(const std::string& name) {
  FLOTILLA_RETURN_IF_ERROR(CheckLease());
  Status status = store_.Delete(name);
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
