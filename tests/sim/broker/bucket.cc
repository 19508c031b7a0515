#include "tests/sim/broker/bucket.h"

#include <algorithm>
#include <utility>

namespace flotilla::sim::broker {

void Bucket::Threads::Post(std::function<void()> work) {
  const Time longest = bucket_.Happens(bucket_.faults_.stalls) ? BucketFaults::kStallMax : 30 * kMillisecond;
  const auto wait = static_cast<Time>(bucket_.random_.Below(static_cast<uint64_t>(longest)));
  bucket_.events_.After(wait, [this, &computer = computer_, life = computer_.life(), work = std::move(work)] {
    if (!computer.IsLife(life)) return;
    if (computer.paused()) return Post(work);
    bucket_.serves_client_ = serve_clients_;
    bucket_.lied_ = false;
    work();
  });
}

Status Bucket::Admit() {
  if (events_.now() >= down_until_ && !Happens(faults_.fails)) return {};
  tally_.Add("bucket request failed");
  return objects::StoreError(objects::Failure::kUnavailable, "the simulated bucket fails");
}

Status Bucket::Change(std::function<void()> change) {
  Status admitted = Admit();
  if (admitted.ok() || random_.OneIn(3)) {
    change();
  } else if (random_.OneIn(2)) {
    tally_.Add("bucket completed a request late");
    events_.After(static_cast<Time>(random_.Below(BucketFaults::kLateWriteMax)), std::move(change));
  }
  return admitted;
}

Status Bucket::Put(const std::string& name, const Bytes& content) {
  on_put(name, content);
  return Change([this, name, content] { CHECK(contents_.Put(name, content).ok()) << name; });
}

Status Bucket::Delete(const std::string& name) {
  on_delete(name);
  return Change([this, name] { CHECK(contents_.Delete(name).ok()); });
}

Result<Bytes> Bucket::Get(const std::string& name, size_t bytes_max) {
  FLOTILLA_RETURN_IF_ERROR(Admit());
  return contents_.Get(name, bytes_max);
}

Result<Bytes> Bucket::GetRange(const std::string& name, objects::ByteRange range) {
  FLOTILLA_RETURN_IF_ERROR(Admit());
  FLOTILLA_ASSIGN_OR_RETURN(const Bytes bytes, contents_.GetRange(name, range));
  if (range.position == 0) read_.insert(name);
  if (const auto damaged = damaged_.find(name); damaged != damaged_.end()) {
    const std::optional<Bytes>& content = damaged->second;
    if (!content) return objects::StoreError(objects::Failure::kNotFound, name + " is lost");
    return Bytes(std::string(content->view().substr(std::min<size_t>(range.position, content->size()), range.bytes)));
  }
  lied_ = !bytes.empty() && (lied_ ? !serves_client_ && random_.OneIn(2) : Happens(faults_.lies));
  if (!lied_) return bytes;
  tally_.Add("bucket returned wrong bytes");
  const size_t at = random_.Below(bytes.size());
  return Garble(bytes, at, random_.OneIn(4));
}

bool Bucket::Damage(const std::string& name, size_t bytes) {
  const Result<Bytes> content = contents_.GetRange(name, {.position = 0, .bytes = UINT32_MAX});
  if (!content.ok() || read_.contains(name)) return false;
  const bool anywhere = bytes == content->size();
  const size_t at = random_.Below(bytes);
  const Bytes garbled = Garble(*content, at, anywhere && random_.OneIn(4));
  return damaged_.emplace(name, anywhere && random_.OneIn(4) ? std::nullopt : std::optional(garbled)).second;
}

Bytes Bucket::Garble(const Bytes& bytes, size_t at, bool truncates) {
  std::string wrong(bytes.view());
  if (truncates) wrong.resize(at);
  else wrong[at] = static_cast<char>(wrong[at] ^ 1 << random_.Below(8));
  return Bytes(std::move(wrong));
}

Result<std::vector<objects::ObjectInfo>> Bucket::List(const std::string& folder, size_t count_max) {
  FLOTILLA_RETURN_IF_ERROR(Admit());
  return contents_.List(folder, count_max);
}

}  // namespace flotilla::sim::broker
