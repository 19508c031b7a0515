#include "tests/unit/broker/broker_pair.h"

#include <glog/logging.h>

#include <utility>

#include "storage/memory/memory_store.h"
#include "tests/raft_node/host_cluster.h"
#include "tests/unit/broker/scripted_node.h"
#include "tests/unit/metadata/scene.h"

namespace flotilla::broker {

// A broker with its disk, and its connection to the other one.
class BrokerPair::Node final : public PeerNetwork, private ForwardSink {
 public:
  Node(uint64_t number, const Clock& clock) : id_(number), clock_(clock) {
    BrokerOptions options;
    options.description = metadata::NodeCalled(number);
    options.cluster_name = "test";
    options.bootstrap_single = number == 1;
    if (number != 1) options.seeds = {metadata::NodeCalled(1).peer_address};
    broker = std::make_unique<Broker>(
        options,
        BrokerSurroundings{.executor = executor_, .readers = readers_, .store = *store_, .file = file_, .network = *this, .clock = clock},
        Random(number));
  }

  bool RunOne() { return executor_.RunOne() || readers_.RunOne() || store_->SyncOnce(); }
  // Closes the session that this node has on the other one.
  void Disconnect() { session_.reset(); }

  void SetPeers(const std::vector<Peer>& /*peers*/) override {}
  void Send(raft::Channel /*channel*/, raft::PeerMessage message) override {
    if (clock_.Now() < mute_until) return;
    other->executor_.Post([this, sent = std::move(message)]() mutable { other->broker->Receive(std::move(sent)); });
  }
  void Forward(NodeId /*to*/, ForwardRequest request) override {
    if (!forwards) return;
    other->executor_.Post([this, sent = std::move(request)]() mutable {
      if (session_ == nullptr) session_ = other->broker->OpenForward(*this);
      session_->Submit(std::move(sent));
    });
  }
  void Call(const std::string& address, std::string_view method, std::string request, Duration /*timeout*/, PeerDone done) override {
    Node* target = address == metadata::NodeCalled(id_.value()).peer_address ? this : other;
    const auto respond = [this, then = std::move(done)](const Result<std::string>& response) {
      executor_.Post([then, response] { then(response); });
    };
    target->executor_.Post(
        [target, name = std::string(method), sent = std::move(request), respond] { target->broker->PeerCall(name, sent, respond); });
  }

 private:
  void OnForwardDone(ForwardAnswer answer) override {
    executor_.Post([this, sent = std::move(answer)]() mutable { broker->OnForwardAnswer(other->id_, std::move(sent)); });
  }

  const NodeId id_;
  const Clock& clock_;
  RememberedFile file_;
  raft::ManualExecutor executor_;
  raft::ManualExecutor readers_;
  storage::MemoryDisk disk_;
  std::unique_ptr<storage::MemoryStore> store_ = *storage::MemoryStore::Open(disk_);
  std::unique_ptr<ForwardSession> session_;

 public:
  Node* other = nullptr;
  bool forwards = true;
  MonotonicTime mute_until;
  std::unique_ptr<Broker> broker;
};

BrokerPair::BrokerPair() : nodes_{std::make_unique<Node>(1, clock_), std::make_unique<Node>(2, clock_)} {
  nodes_[0]->other = nodes_[1].get();
  nodes_[1]->other = nodes_[0].get();
  for (const auto& each : nodes_) CHECK(each->broker->Start().ok());
  for (int tick = 0; !nodes_[1]->broker->state().metadata_known; ++tick) {
    CHECK_LT(tick, 1000);
    Ticks(1);
  }
}

BrokerPair::~BrokerPair() {
  Run();
  for (const auto& each : nodes_) each->Disconnect();
  for (const auto& each : nodes_) each->broker.reset();
}

Broker& BrokerPair::node(NodeId id) { return *nodes_.at(id.value() - 1)->broker; }

void BrokerPair::LoseForwardedParts(bool lose) {
  for (const auto& each : nodes_) each->forwards = !lose;
}

void BrokerPair::LoseRaftMessagesToSecondNode(Duration duration) { nodes_[0]->mute_until = clock_.Now() + duration; }

void BrokerPair::Run() {
  while (nodes_[0]->RunOne() || nodes_[1]->RunOne()) {
  }
}

void BrokerPair::Ticks(int count) {
  for (; count > 0; --count) {
    clock_.elapsed += std::chrono::milliseconds(50);
    for (const auto& each : nodes_) each->broker->Tick();
    Run();
  }
}

BrokerPair::Pending BrokerPair::Begin(NodeId id, const std::string& method, const google::protobuf::MessageLite& request) {
  Pending pending{.node = id};
  pending.ticket = node(id).Call("/flotilla.v1." + method, request.SerializeAsString(),
                                 {.principal = "", .address = "", .deadline = clock_.Now() + std::chrono::seconds(90)},
                                 [result = pending.result](Result<std::string> response) { result->emplace(std::move(response)); });
  Run();
  return pending;
}

Result<std::string> BrokerPair::Await(const Pending& pending) {
  while (!pending.done()) Ticks(1);
  return pending.result->value();
}

v1::ProduceResult BrokerPair::Append(const std::string& topic, ProducePart part) {
  struct Sink final : ProduceSink {
    std::optional<v1::ProduceResponse> response;
    void OnProduced(uint64_t /*token*/, v1::ProduceResponse produced) override { response = std::move(produced); }
  };
  Broker& first = node(NodeId{1});
  ProduceCommand command;
  command.topic.set_name(topic);
  command.topic_id = first.metadata()->FindTopic(metadata::kDefaultNamespace, topic)->id;
  command.items.emplace_back().parts.push_back(std::move(part));
  Sink sink;
  const std::unique_ptr<ProduceSession> session = first.OpenProduce(sink);
  session->Submit(std::move(command), {.principal = "", .address = "", .deadline = clock_.Now() + std::chrono::seconds(30)}, 1);
  for (Run(); !sink.response; Ticks(1)) {
  }
  return sink.response->results(0);
}

void BrokerPair::Produce(const std::string& topic, uint32_t partition, const v1::RecordSet& records, partition::Codec codec) {
  std::string bytes = records.SerializeAsString();
  partition::BatchClaims claims{.codec = codec, .record_count = static_cast<uint32_t>(records.records_size())};
  if (codec != partition::Codec::kNone) {
    claims.uncompressed_bytes = static_cast<uint32_t>(bytes.size());
    bytes = partition::CompressFrame(codec, bytes);
  }
  const v1::ProduceResult result =
      Append(topic, {.partition = partition, .batch = *partition::PrepareBatch(partition::RecordBuffer::CopyOf(bytes), claims)});
  CHECK(!result.has_error() && !result.placements(0).has_error()) << result.error().message();
}

}  // namespace flotilla::broker
