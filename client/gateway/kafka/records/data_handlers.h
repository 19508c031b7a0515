// The handlers for cluster metadata and for the records of partitions.
#pragma once

#include "client/gateway/kafka/context.h"
#include "client/gateway/kafka/wire/cluster_messages.h"
#include "client/gateway/kafka/wire/record_messages.h"
#include "client/gateway/kafka/wire/topic_messages.h"

namespace flotilla::gateway::kafka {

// metadata_handlers.cc
Task<wire::MetadataResponse> HandleMetadata(Context& context, const wire::MetadataRequest& request);
Task<wire::DescribeTopicPartitionsResponse> HandleDescribeTopicPartitions(Context& context,
                                                                          const wire::DescribeTopicPartitionsRequest& request);
Task<wire::DescribeClusterResponse> HandleDescribeCluster(Context& context, const wire::DescribeClusterRequest& request);
Task<wire::FindCoordinatorResponse> HandleFindCoordinator(Context& context, const wire::FindCoordinatorRequest& request);

// produce_handlers.cc
Task<wire::ProduceResponse> HandleProduce(Context& context, const wire::ProduceRequest& request);

// fetch_handler.cc
Task<wire::FetchResponse> HandleFetch(Context& context, const wire::FetchRequest& request);

// log_offset_handlers.cc
Task<wire::ListOffsetsResponse> HandleListOffsets(Context& context, const wire::ListOffsetsRequest& request);
Task<wire::OffsetForLeaderEpochResponse> HandleOffsetForLeaderEpoch(Context& context, const wire::OffsetForLeaderEpochRequest& request);
Task<wire::DeleteRecordsResponse> HandleDeleteRecords(Context& context, const wire::DeleteRecordsRequest& request);

}  // namespace flotilla::gateway::kafka
