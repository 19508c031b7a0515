#include "client/cpp/cluster_view.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "flotilla/v1/cluster.pb.h"

namespace flotilla::client {
namespace {

// Node 1 leads orders/0.
v1::GetMetadataResponse ClusterOf(int node_count) {
  v1::GetMetadataResponse answer;
  for (int id = 1; id <= node_count; ++id) {
    v1::Node& node = *answer.add_nodes();
    node.set_node_id(id);
    node.set_client_address("node" + std::to_string(id) + ":9650");
    node.set_rack("rack" + std::to_string(id));
  }
  v1::TopicMetadata& topic = *answer.add_topics();
  topic.mutable_topic()->mutable_topic()->set_name("orders");
  topic.add_partitions()->set_leader_node_id(1);
  return answer;
}

TEST(ClusterViewTest, TheOnlyNodeIsCalledWhereItWasReachedUntilAnotherJoins) {
  const SystemClock clock;
  ClusterView view(clock, {"tunnel:19650"});
  view.Learn(ClusterOf(1));
  EXPECT_EQ(view.AddressFor("orders", 0), "tunnel:19650");
  EXPECT_THAT(view.Addresses(), ::testing::ElementsAre("tunnel:19650"));

  view.Learn(ClusterOf(2));
  view.SetVerified(view.Advertised());
  EXPECT_EQ(view.AddressFor("orders", 0), "node1:9650");
}

TEST(ClusterViewTest, AnAdvertisedAddressIsUsedOnlyOnceItIsVerified) {
  const SystemClock clock;
  ClusterView view(clock, {"proxy:9650"});
  view.Learn(ClusterOf(2));
  EXPECT_EQ(view.AddressFor("orders", 0), "proxy:9650");
  view.SetVerified({"node2:9650"});
  EXPECT_EQ(view.AddressFor("orders", 0), "proxy:9650");
  EXPECT_THAT(view.Addresses(), ::testing::ElementsAre("proxy:9650", "node2:9650"));
}

TEST(ClusterViewTest, AReaderGoesToALiveVoterInItsRack) {
  const SystemClock clock;
  ClusterView view(clock, {"node1:9650"});
  v1::GetMetadataResponse answer = ClusterOf(4);
  v1::Partition& partition = *answer.mutable_topics(0)->mutable_partitions(0);
  for (const int id : {1, 2, 3}) partition.add_replicas()->set_node_id(id);
  partition.mutable_replicas(2)->set_role(v1::REPLICA_ROLE_LEARNER);
  view.Learn(answer);
  view.SetVerified(view.Advertised());
  EXPECT_EQ(view.ReplicaAddressFor("orders", 0, "rack2"), "node2:9650");
  for (const char* rack : {"", "rack3", "rack4"}) EXPECT_EQ(view.ReplicaAddressFor("orders", 0, rack), "node1:9650");
  view.SetState("node2:9650", NodeState::kIsolated);
  EXPECT_EQ(view.ReplicaAddressFor("orders", 0, "rack2"), "node1:9650");
}

TEST(ClusterViewTest, APartitionWithoutAKnownLeaderIsAskedForInTheOwnRack) {
  const SystemClock clock;
  ClusterView view(clock, {"node1:9650", "node2:9650"}, "rack2");
  view.Learn(ClusterOf(2));
  EXPECT_EQ(view.AddressFor("orders", 0), "node1:9650");
  EXPECT_EQ(view.AddressFor("new", 0), "node2:9650");
}

}  // namespace
}  // namespace flotilla::client
