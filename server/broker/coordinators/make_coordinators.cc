#include "server/broker/coordinators/make_coordinators.h"

#include <string>

#include "flotilla/internal/v1/group_state.pb.h"
#include "server/broker/coordinators/coordinator_router.h"
#include "server/coordinator/groups/limits.h"
#include "server/metadata/topics.h"

namespace flotilla::broker {

void RegisterMakeCoordinators(CallBoard& board, Decisions& decisions, const metadata::MetadataMachine& machine) {
  const metadata::CreateTopic topic{.topic = {.topic_namespace = "", .name = std::string(metadata::kCoordinatorsTopic), .id = {}},
                                    .partition_count = metadata::kCoordinatorPartitions,
                                    .configs = {{"record_bytes_max", std::to_string(groups::limits::kRecordBytesMax)}},
                                    .system = true};
  using MakeCall = Call<internal::v1::MakeCoordinatorsRequest, internal::v1::MakeCoordinatorsResponse>;
  const auto make = [&decisions, &machine, topic](const MakeCall& call) {
    decisions.Submit(topic, [&machine, call](const metadata::Answer& answer) {
      if (!answer.status.ok() && RefusalOf(answer.status) != Refusal::kTopicExists) return call.Fail(answer.status);
      call.RespondBytes(std::string(), machine.image()->version);
    });
  };
  board.RegisterCall<MakeCall>(make, {.name = kMakeCoordinators, .place = Place::kMetadataLeader, .repeatable = true});
}

}  // namespace flotilla::broker
