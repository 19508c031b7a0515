// ClusterService for members: health, where everything is, and the feature level. Nodes: node_calls.h.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "flotilla/v1/cluster.pb.h"
#include "server/broker/calls/group_descriptions.h"
#include "server/broker/service/decisions.h"
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

class ClusterCalls final : public CallService {
 public:
  // `warnings`: of this node, for when nobody else answers.
  ClusterCalls(const MemberContext& member, Decisions& decisions, GroupDescriptions& descriptions,
               std::function<std::vector<std::string>()> warnings);

  void Tick() override;
  void OnMetadata() override;

 private:
  struct HealthInputs;

  void GetHealth(PendingCall call, const v1::GetHealthRequest& request);
  Reply<v1::GetMetadataResponse> GetMetadata(PendingCall call, const v1::GetMetadataRequest& request);
  Result<v1::GetMetadataResponse> MetadataFor(PendingCall call, const v1::GetMetadataRequest& request);
  void HealthHere(PendingCall call, bool controller_answers);
  void ListOldTransactions(PendingCall call, const std::shared_ptr<HealthInputs>& inputs);
  void AnswerHealthIfComplete(PendingCall call, const HealthInputs& inputs);
  Reply<v1::RaiseFeatureLevelResponse> RaiseFeatureLevel(PendingCall call, const v1::RaiseFeatureLevelRequest& request);

  const MemberContext member_;
  Decisions& decisions_;
  GroupDescriptions& descriptions_;
  const std::function<std::vector<std::string>()> warnings_;
  std::map<PendingCall, v1::GetMetadataRequest> waiting_;  // for a version
};

}  // namespace flotilla::broker
