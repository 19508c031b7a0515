// Calls about single partitions: lists of them with what their leaders know, their producers, trimming, quorums, and handing over
// leadership.
#pragma once

#include <list>
#include <map>
#include <utility>
#include <vector>

#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/cluster.pb.h"
#include "flotilla/v1/transaction.pb.h"
#include "server/broker/calls/group_descriptions.h"
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

class PartitionCalls final : public CallService, private partition::TrimSink {
 public:
  PartitionCalls(const MemberContext& member, GroupDescriptions& descriptions);
  ~PartitionCalls() override;

  void Tick() override;
  void OnLeader(GroupId group) override;

 private:
  struct Transfer {
    PendingCall call;
    GroupId group;
    NodeId target;  // 0: anybody else
    Term from;
    raft::Tick until = 0;
  };

  Reply<v1::ListPartitionsResponse> List(PendingCall call, const v1::ListPartitionsRequest& request);
  void AnswerWithOwners(PendingCall call, v1::ListPartitionsResponse response);
  Reply<v1::DescribeProducersResponse> DescribeProducers(PendingCall call, const v1::DescribeProducersRequest& request);
  Reply<v1::TrimPartitionResponse> Trim(PendingCall call, const v1::TrimPartitionRequest& request);
  Reply<v1::GetQuorumResponse> Quorum(PendingCall call, const v1::GetQuorumRequest& request);
  Reply<v1::TransferLeadershipResponse> TransferTo(PendingCall call, const v1::TransferLeadershipRequest& request);
  v1::PartitionDetails DetailsOf(const metadata::Topic& topic, const metadata::Partition& partition,
                                 const GroupDescriptions::Found& found) const;
  void OnTrimmed(uint64_t token, const Status& status, Offset log_start_offset) override;

  const MemberContext member_;
  GroupDescriptions& descriptions_;
  std::map<uint64_t, std::pair<PendingCall, GroupId>> trims_;  // by token
  std::list<Transfer> transfers_;
};

}  // namespace flotilla::broker
