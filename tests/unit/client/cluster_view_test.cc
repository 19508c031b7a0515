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

}  // namespace
}  // namespace flotilla::client
