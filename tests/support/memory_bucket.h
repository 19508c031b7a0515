// An object store in memory. Any thread.
#pragma once

#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "storage/objects/object_store.h"

namespace flotilla {

class MemoryBucket : public objects::Store {
 public:
  Status Put(const std::string& name, const Bytes& content) override {
    FLOTILLA_RETURN_IF_ERROR(objects::CheckObjectName(name));
    const std::scoped_lock lock(mutex_);
    objects_.insert_or_assign(name, content);
    return {};
  }
  Result<Bytes> Get(const std::string& name, size_t bytes_max) override {
    Result<Bytes> content = MemoryBucket::GetRange(name, {.position = 0, .bytes = bytes_max + 1});
    if (content.ok() && content->size() > bytes_max) return objects::ObjectTooLarge(name, bytes_max);
    return content;
  }
  Result<Bytes> GetRange(const std::string& name, objects::ByteRange range) override {
    const std::scoped_lock lock(mutex_);
    const auto found = objects_.find(name);
    if (found == objects_.end()) return objects::StoreError(objects::Failure::kNotFound, name + " does not exist");
    const std::string_view content = found->second.view();
    return Bytes(std::string(content.substr(std::min<size_t>(range.position, content.size()), range.bytes)));
  }
  Result<std::vector<objects::ObjectInfo>> List(const std::string& folder, size_t count_max) override {
    const std::scoped_lock lock(mutex_);
    std::vector<objects::ObjectInfo> listed;
    for (auto at = objects_.lower_bound(folder); at != objects_.end() && at->first.starts_with(folder) && listed.size() < count_max; ++at) {
      listed.push_back({.name = at->first, .size_bytes = at->second.size()});
    }
    return listed;
  }
  Status Delete(const std::string& name) override {
    const std::scoped_lock lock(mutex_);
    objects_.erase(name);
    return {};
  }

 private:
  std::mutex mutex_;
  std::map<std::string, Bytes> objects_;
};

}  // namespace flotilla
