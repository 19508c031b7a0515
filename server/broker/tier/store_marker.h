// Makes sure that this node's object store is the cluster's, before the node writes to it. Executor only.
//
// The store has a marker with a random token. The controller commits each new token to the metadata, and then writes it. A node that reads
// one of the two newest tokens gets a lease. So a wrong bucket, a directory that is not shared and a clone of the cluster get none.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/broker/service/decisions.h"
#include "server/broker/service/member_context.h"
#include "server/tier/remote_log.h"

namespace flotilla::broker {

class StoreMarker {
 public:
  // References outlive this.
  StoreMarker(const MemberContext& member, Decisions& decisions, tier::RemoteLog& remote)
      : member_(member), decisions_(decisions), remote_(remote) {}

  // The cluster has the feature level of tiered storage.
  void Tick();
  // Why the last check has failed, for people. Empty: it has not.
  std::string Problem() const;
  // The store has nothing of this cluster, although the cluster has tiered topics.
  bool StoreIsEmpty() const;

 private:
  // A store without a readable marker has the number 0 and the nil token.
  struct Content {
    uint64_t number = 0;
    Uuid token;
    bool store_is_empty = false;  // the cluster's folder has no object either
  };
  static Result<Content> Read(objects::Store& store, const std::string& cluster);
  static std::optional<Content> Parse(std::string_view text);

  MonotonicTime now() const { return member_.time.clock().Now(); }
  bool Accepted() const;
  int64_t Claim() const;
  void OnRead(MonotonicTime began, Result<Content> content);
  // What the controller does about a marker that it has just read.
  void Maintain(const Content& found);
  void Replace(const Content& found);
  void Write();

  const MemberContext member_;
  Decisions& decisions_;
  tier::RemoteLog& remote_;
  std::optional<Result<Content>> seen_;
  MonotonicTime seen_at_;  // when that read began
  Status write_failure_;
  bool busy_ = false;
  MonotonicTime read_at_ = MonotonicTime::min();
  // Of the metadata. A change of either is a reason to read the marker.
  uint64_t token_number_ = 0;
  int64_t claim_ = 0;
  MonotonicTime token_since_;
};

}  // namespace flotilla::broker
