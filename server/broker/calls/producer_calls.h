// ProduceService.InitProducer. Ids come from a block that this node reserved in the metadata; what has to be remembered (a raised
// epoch, a request_id) is decided by the metadata leader.
#pragma once

#include <deque>
#include <utility>

#include "flotilla/internal/v1/peer.pb.h"
#include "flotilla/v1/produce.pb.h"
#include "server/broker/service/decisions.h"
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

class ProducerCalls final : public CallService {
 public:
  ProducerCalls(const MemberContext& member, Decisions& decisions);

 private:
  // By name: one call of a client is another one inside, with a place of its own.
  void Init(PendingCall call, const v1::InitProducerRequest& request);
  Reply<v1::InitProducerResponse> Decide(PendingCall call, const v1::InitProducerRequest& request);
  Reply<internal::v1::ReserveProducerIdsResponse> Reserve(PendingCall call, const internal::v1::ReserveProducerIdsRequest& request);
  void FillBlock();
  void GiveOut();

  const MemberContext member_;
  Decisions& decisions_;
  uint64_t next_ = 0;
  uint64_t left_ = 0;
  bool filling_ = false;
  std::deque<std::pair<PendingCall, v1::InitProducerRequest>> waiting_;
};

}  // namespace flotilla::broker
