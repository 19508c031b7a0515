// The latest changes of keys, for watches: all changes from first_revision() up to, not including, next_revision(). A coordinator has one,
// and a node has one for each root that its clients watch.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>

#include "flotilla/v1/coordination.pb.h"

namespace flotilla::locks {

class History {
 public:
  // The oldest changes are dropped when all together take more than `bytes_max` of memory.
  explicit History(size_t bytes_max) : bytes_max_(bytes_max) {}
  void set_bytes_max(size_t bytes_max) { bytes_max_ = bytes_max; }

  int64_t first_revision() const { return first_; }
  int64_t next_revision() const { return next_; }

  // Forgets everything: what happened before `revision` is not known.
  void StartAt(int64_t revision);
  // In the order of revisions.
  void Add(std::shared_ptr<const v1::KeyValue> change);
  // All changes before `revision` were added.
  void CompleteBefore(int64_t revision) { next_ = revision; }

  // A page of whole revisions from `watch.start_revision` on, which is not before first_revision().
  v1::WatchResponse Read(const v1::WatchRequest& watch) const;

 private:
  size_t bytes_max_;
  size_t bytes_ = 0;
  int64_t first_ = 1;
  int64_t next_ = 1;
  std::deque<std::shared_ptr<const v1::KeyValue>> changes_;
};

}  // namespace flotilla::locks
