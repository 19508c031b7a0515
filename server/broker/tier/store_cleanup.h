// On the controller: deletes the objects of purged topics. Executor only.
//
// It empties a topic's folder at once, and again later for uploads that complete late. Then it removes the topic's tombstone.
#pragma once

#include <map>

#include "server/broker/service/decisions.h"
#include "server/broker/service/member_context.h"
#include "server/tier/remote_log.h"

namespace flotilla::broker {

class StoreCleanup {
 public:
  // References outlive this.
  StoreCleanup(const MemberContext& member, Decisions& decisions, tier::RemoteLog& remote)
      : member_(member), decisions_(decisions), remote_(remote) {}

  void Tick();
  // Why the last attempt has failed.
  const Status& problem() const { return problem_; }

 private:
  struct Sweeps {
    MonotonicTime next_at;
    MonotonicTime last_from;  // a sweep that begins after this is the last one
  };
  void OnSwept(const Uuid& topic, MonotonicTime began, const Result<bool>& emptied);

  const MemberContext member_;
  Decisions& decisions_;
  tier::RemoteLog& remote_;
  std::map<Uuid, Sweeps> sweeps_;
  bool busy_ = false;
  Status problem_;
};

}  // namespace flotilla::broker
