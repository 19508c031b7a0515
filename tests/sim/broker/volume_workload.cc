#include "tests/sim/broker/volume_workload.h"

#include "flotilla/v1/admin.pb.h"

namespace flotilla::sim::broker {
namespace {

constexpr char kCreateTopicMethod[] = "/flotilla.v1.AdminService/CreateTopic";
constexpr Time kWorkloadTimeout = 4 * kSecond;
constexpr Time kWorkloadBackoff = 200 * kMillisecond;
constexpr uint64_t kPartitionsPerTopic = 2;

}  // namespace

void VolumeWorkload::Call(const char* method, const std::string& request) {
  world_.connections().Call(place_, AnyMachine(), method, request, kWorkloadTimeout,
                            [this, method](const CallOutcome& outcome) { world_.Tell(place_, method, ": ", outcome.ToString()); });
}

void VolumeWorkload::Retry(const char* method, const std::string& request, const std::function<void()>& then) {
  const std::function<void()> again = [this, method, request, then] { Retry(method, request, then); };
  world_.connections().Call(
      place_, *world_.machines().front(), method, request, kWorkloadTimeout,
      [this, then, again](const CallOutcome& outcome) { world_.events().After(kWorkloadBackoff, outcome.ok() ? then : again); });
}

void VolumeWorkload::Start() {
  v1::InitClusterRequest request;
  request.set_if_needed(true);
  Retry("/flotilla.v1.ClusterService/InitCluster", request.SerializeAsString(), [this] { Configure(); });
}

void VolumeWorkload::Configure() {
  const bool on = world_.swarm().self_healing;
  v1::UpdateConfigRequest request;
  request.mutable_resource()->set_cluster(true);
  auto& settings = *request.mutable_set_values();
  settings["replace_wiped_nodes"] = settings["balance_on_join"] = on ? "true" : "false";
  settings["replace_dead_nodes_ms"] = on ? "4000" : "-1";
  const std::function<void()> run = [this] { Run(); };
  Retry("/flotilla.v1.AdminService/UpdateConfig", request.SerializeAsString(),
        [this, run] { Retry(kCreateTopicMethod, NextTopicRequest(), run); });
}

void VolumeWorkload::Run() {
  world_.cluster_made = true;
  const OperationRates& rates = world_.swarm().operations;
  recurring_.Every("write", rates.produce, [this] { Produce(); });
  recurring_.Every("move", rates.move, [this] { Move(); });
  recurring_.Every("create-topic", rates.create_topic, [this] {
    if (topics_ < world_.swarm().topics_max) Call(kCreateTopicMethod, NextTopicRequest());
  });
}

std::string VolumeWorkload::NextTopicRequest() {
  v1::CreateTopicRequest request;
  request.mutable_topic()->set_name("topic-" + std::to_string(topics_++));
  request.set_request_id(request.topic().name());
  request.set_partition_count(kPartitionsPerTopic);
  request.set_replication_factor(3);
  return request.SerializeAsString();
}

void VolumeWorkload::Produce() {
  v1::ProduceRequest request;
  request.mutable_topic()->set_name("topic-" + std::to_string(random_.Below(topics_)));
  v1::ProduceItem& item = *request.add_items();
  item.set_partition(static_cast<int32_t>(random_.Below(kPartitionsPerTopic)));
  *item.mutable_batch()->mutable_records()->add_records() = MakeRecord(random_.Next(), 0);
  world_.connections().Produce(world_.connections().OpenProduce(place_, AnyMachine(), *this), 1, request, kWorkloadTimeout);
}

void VolumeWorkload::Move() {
  v1::MovePartitionRequest request;
  request.mutable_partition()->mutable_topic()->set_name("topic-" + std::to_string(random_.Below(topics_)));
  request.mutable_partition()->set_partition(static_cast<int32_t>(random_.Below(kPartitionsPerTopic)));
  request.set_from_node_id(static_cast<int32_t>(AnyMachine().remembered().node_id()));
  Call("/flotilla.v1.AdminService/MovePartition", request.SerializeAsString());
}

}  // namespace flotilla::sim::broker
