// AdminService.SetReplicationFactor: how many replicas a topic has. What follows from it: metadata/replication.h.
#pragma once

#include "flotilla/v1/admin.pb.h"
#include "server/broker/service/decisions.h"
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

class ReplicationCalls final : public CallService {
 public:
  ReplicationCalls(const MemberContext& member, Decisions& decisions);

 private:
  void Set(uint64_t id, const v1::SetReplicationFactorRequest& request);

  const MemberContext member_;
  Decisions& decisions_;
};

}  // namespace flotilla::broker
