#include "client/cpp/transactional_ids.h"

#include <algorithm>
#include <utility>

#include "client/cpp/client.h"

namespace flotilla::client {

std::string TransactionalIds::Take() {
  const std::lock_guard lock(mutex_);
  if (idle_.empty()) return "atomic-" + NewRequestId();
  std::string id = std::move(idle_.back());
  idle_.pop_back();
  return id;
}

void TransactionalIds::Release(std::string id) {
  const std::lock_guard lock(mutex_);
  idle_.push_back(std::move(id));
}

int64_t TransactionalIds::NextSequence(int64_t now_ms) {
  const std::lock_guard lock(mutex_);
  sequence_ = std::max(sequence_ + 1, now_ms * 1000);
  return sequence_;
}

}  // namespace flotilla::client
