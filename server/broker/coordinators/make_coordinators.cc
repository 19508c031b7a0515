#include "server/broker/coordinators/make_coordinators.h"

#include <string>

#include "flotilla/internal/v1/group_state.pb.h"
#include "server/broker/coordinators/coordinator_router.h"
#include "server/coordinator/groups/limits.h"
#include "server/metadata/topics.h"

namespace flotilla::broker {
namespace {

void MakeCoordinators(CallBoard& board, Decisions& decisions, const metadata::MetadataMachine& machine, uint64_t call) {
  const metadata::CreateTopic topic{.topic = {.topic_namespace = "", .name = std::string(metadata::kCoordinatorsTopic), .id = {}},
                                    .partition_count = metadata::kCoordinatorPartitions,
                                    .configs = {{"record_bytes_max", std::to_string(groups::limits::kRecordBytesMax)}},
                                    .system = true};
  decisions.Submit(topic, [&board, &machine, call](const metadata::Answer& answer) {
    if (!answer.status.ok() && RefusalOf(answer.status) != Refusal::kTopicExists) return board.Fail(call, answer.status);
    board.Answer(call, internal::v1::MakeCoordinatorsResponse(), machine.image()->version);
  });
}

}  // namespace

void RegisterMakeCoordinators(CallBoard& board, Decisions& decisions, const metadata::MetadataMachine& machine) {
  board.Register<internal::v1::MakeCoordinatorsRequest>(
      kMakeCoordinators, {.place = Place::kMetadataLeader,
                          .serve = [&](uint64_t call, const auto&) { MakeCoordinators(board, decisions, machine, call); },
                          .repeatable = true});
}

}  // namespace flotilla::broker
