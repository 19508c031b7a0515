// AdminService: topics and their settings. What changes something is served by the metadata leader, what only looks by any node.
#pragma once

#include <functional>
#include <list>
#include <optional>
#include <string>
#include <vector>

#include "flotilla/v1/admin.pb.h"
#include "server/broker/calls/group_descriptions.h"
#include "server/broker/messages/paging.h"
#include "server/broker/service/decisions.h"
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

class TopicCalls final : public CallService {
 public:
  TopicCalls(const MemberContext& member, Decisions& decisions, GroupDescriptions& descriptions);

  void Tick() override;
  void OnLeader(GroupId group) override;

 private:
  // A topic that was made or grew, until all its partitions have leaders.
  struct Growing {
    Uuid topic;
    raft::Tick until = 0;
    std::function<void()> respond;
  };

  Reply<v1::CreateTopicResponse> Create(PendingCall call, const v1::CreateTopicRequest& request);
  Reply<v1::GetTopicResponse> Get(PendingCall call, const v1::GetTopicRequest& request);
  Reply<v1::ListTopicsResponse> List(PendingCall call, const v1::ListTopicsRequest& request);
  v1::ListTopicsResponse ListDeleted(PendingCall call, const v1::ListTopicsRequest& request, const Page& page);
  Reply<v1::DeleteTopicResponse> Delete(PendingCall call, const v1::DeleteTopicRequest& request);
  Reply<v1::UndeleteTopicResponse> Undelete(PendingCall call, const v1::UndeleteTopicRequest& request);
  Reply<v1::AddPartitionsResponse> AddPartitions(PendingCall call, const v1::AddPartitionsRequest& request);
  Reply<v1::SetTopicModeResponse> SetMode(PendingCall call, const v1::SetTopicModeRequest& request);
  Reply<v1::SetReplicationFactorResponse> SetReplicationFactor(PendingCall call, const v1::SetReplicationFactorRequest& request);
  Reply<v1::GetConfigResponse> GetConfig(PendingCall call, const v1::GetConfigRequest& request);
  Reply<v1::UpdateConfigResponse> UpdateConfig(PendingCall call, const v1::UpdateConfigRequest& request);

  // What the topic would be; without an id.
  template <typename Response>
  Result<Response> Preview(const metadata::Request& request, const Uuid& topic) const;
  template <typename Response>
  Result<Response> Described(const metadata::Image& image, const Uuid& id) const;
  // Makes the change, and responds when the topic can be used.
  template <typename Response>
  Reply<Response> Grow(PendingCall call, const metadata::Request& change);
  template <typename Response>
  void RespondGrown(PendingCall call, const metadata::Answer& answer) const;
  bool RespondIfGrown(const Growing& growing) const;
  Result<std::optional<metadata::TopicSelector>> ResourceOf(const v1::ConfigResource& resource) const;

  const MemberContext member_;
  Decisions& decisions_;
  GroupDescriptions& descriptions_;
  std::list<Growing> growing_;
};

}  // namespace flotilla::broker
