// The key watches of this node's clients. The node follows each watched root with one long poll, its feed, however many watches there are.
// A change wakes only the watches that it matches. A watch has a revision and no queue. A watch that is behind the feed, because it is new
// or its client is slow, reads from the coordinator until it has caught up. Executor only.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "server/broker/locks/lock_stream.h"
#include "server/coordinator/locks/history.h"

namespace flotilla::broker {

class KeyWatches {
 public:
  explicit KeyWatches(LockStream::Registry& registry) : registry_(registry) {}

  // The KeyWatches must outlive the watch.
  std::unique_ptr<LockStream> NewWatch(ByteSink& sink);
  size_t size() const { return size_; }

 private:
  class Watch;
  using Watches = std::map<uint64_t, Watch*>;                 // by number
  using Index = std::map<std::string, Watches, std::less<>>;  // by watched key or prefix
  struct Feed {
    locks::History history{0};
    bool asking = false;
    bool begun = false;
    Index by_key;
    Index by_prefix;
  };

  void Follow(const std::string& root);
  void OnChanges(const std::string& root, const Result<std::string>& answer);
  static Watches All(const Feed& feed);
  static Watches Concerned(const Feed& feed, const v1::WatchResponse& news);

  LockStream::Registry& registry_;
  std::map<std::string, Feed> feeds_;  // by root; each has watches or a request in flight
  size_t size_ = 0;
};

}  // namespace flotilla::broker
