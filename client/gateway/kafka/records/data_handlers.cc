#include "client/gateway/kafka/records/data_handlers.h"

#include "client/gateway/kafka/handlers.h"

namespace flotilla::gateway::kafka {

void RegisterDataHandlers(DispatchTable& table) {
  table.Add(&HandleMetadata);
  table.Add(&HandleDescribeTopicPartitions);
  table.Add(&HandleDescribeCluster);
  table.Add(&HandleFindCoordinator);
  table.Add(&HandleProduce);
  table.Add(&HandleFetch);
  table.Add(&HandleListOffsets);
  table.Add(&HandleOffsetForLeaderEpoch);
  table.Add(&HandleDeleteRecords);
}

}  // namespace flotilla::gateway::kafka
