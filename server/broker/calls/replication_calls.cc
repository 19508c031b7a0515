#include "server/broker/calls/replication_calls.h"

#include "server/broker/calls/preview.h"
#include "server/broker/messages/describe.h"

namespace flotilla::broker {

ReplicationCalls::ReplicationCalls(const MemberContext& member, Decisions& decisions) : member_(member), decisions_(decisions) {
  member_.board.Register<v1::SetReplicationFactorRequest>(
      "/flotilla.v1.AdminService/SetReplicationFactor",
      {.place = Place::kMetadataLeader, .serve = [this](uint64_t id, const auto& r) { Set(id, r); }});
}

void ReplicationCalls::Set(uint64_t id, const v1::SetReplicationFactorRequest& request) {
  const Result<metadata::TopicSelector> selector = SelectorOf(request.topic());
  if (!selector.ok()) return member_.board.Fail(id, selector.status());
  const metadata::SetReplicationFactor change{.topic = *selector,
                                              .replication_factor = request.replication_factor(),
                                              .tag = {.request_id = request.request_id(), .validate_only = request.validate_only()}};
  const auto describe = [this](const metadata::Image& image, const Uuid& topic) {
    v1::SetReplicationFactorResponse response;
    if (const metadata::Topic* found = image.FindTopic(topic)) *response.mutable_topic() = DescribeTopic(*found, member_.leaders);
    return response;
  };
  if (request.validate_only()) {
    const Result<metadata::PartitionChoice> choice = metadata::SelectPartition(*selector, 0, member_.image());
    if (!choice.ok()) return member_.board.Fail(id, choice.status());
    const Result<metadata::Shared<metadata::Image>> after = ImageAfter(change, member_.image(), member_.time.clock().WallMillis());
    if (!after.ok()) return member_.board.Fail(id, after.status());
    return member_.board.Answer(id, describe(**after, choice->topic->id));
  }
  decisions_.Submit(change, [this, id, describe](const metadata::Answer& answer) {
    if (!answer.status.ok()) return member_.board.Fail(id, answer.status);
    v1::SetReplicationFactorResponse response = describe(member_.image(), answer.outcome.topic);
    response.set_metadata_version(static_cast<int64_t>(answer.version.value()));
    member_.board.Answer(id, response, answer.version);
  });
}

}  // namespace flotilla::broker
