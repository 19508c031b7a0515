// The generated transactional ids of a client's atomic writes, and their sequences. Any thread.
#pragma once

#include <cstdint>
#include <mutex>
#include <string>
#include <vector>

namespace flotilla::client {

class TransactionalIds {
 public:
  // An id that nobody else uses until Release. Ids are reused, because the coordinator remembers each for days.
  std::string Take();
  void Release(std::string id);

  // Follows the clock, so that it also grows across restarts of a program with a fixed transactional id.
  int64_t NextSequence(int64_t now_ms);

 private:
  std::mutex mutex_;
  std::vector<std::string> idle_;  // guarded by mutex_
  int64_t sequence_ = 0;           // guarded by mutex_
};

}  // namespace flotilla::client
