// A node that is in a cluster: its Raft groups, its replicas, and everything that serves calls. Made once the node has its id,
// and there until the process ends. Executor only.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/broker/access/services.h"
#include "server/broker/calls/cluster_calls.h"
#include "server/broker/calls/consume_calls.h"
#include "server/broker/calls/disk_forecast.h"
#include "server/broker/calls/group_descriptions.h"
#include "server/broker/calls/key_calls.h"
#include "server/broker/calls/metadata_watch.h"
#include "server/broker/calls/move_calls.h"
#include "server/broker/calls/node_calls.h"
#include "server/broker/calls/partition_calls.h"
#include "server/broker/calls/producer_calls.h"
#include "server/broker/calls/recovery_calls.h"
#include "server/broker/calls/topic_calls.h"
#include "server/broker/cluster/catch_up.h"
#include "server/broker/cluster/cluster_clock.h"
#include "server/broker/cluster/leadership_transfers.h"
#include "server/broker/cluster/log_comparisons.h"
#include "server/broker/cluster/membership_calls.h"
#include "server/broker/cluster/replica_mover.h"
#include "server/broker/cluster/set_aside_copies.h"
#include "server/broker/data/fetch_session.h"
#include "server/broker/data/forward_session.h"
#include "server/broker/data/produce_session.h"
#include "server/broker/data/subscription.h"
#include "server/broker/disk/disk_space_gate.h"
#include "server/broker/disk/disk_watch.h"
#include "server/broker/disk/log_stats.h"
#include "server/broker/groups/group_calls.h"
#include "server/broker/groups/group_stream.h"
#include "server/broker/locks/lock_calls.h"
#include "server/broker/queues/queue_calls.h"
#include "server/broker/replicas/log_sizes.h"
#include "server/broker/routing/call_board.h"
#include "server/broker/service/decisions.h"
#include "server/broker/service/member_context.h"
#include "server/broker/tier/tier_service.h"
#include "server/broker/transactions/transaction_calls.h"
#include "server/broker/wiring/options.h"

namespace flotilla::broker {

// What waits on this node for something, by where. When nobody asks for anything all of it is 0.
struct Backlog {
  uint64_t calls = 0;  // of clients, and the node's own
  uint64_t metadata_syncs = 0;
  uint64_t decisions = 0;
  uint64_t leader_waits = 0;
  uint64_t fetches = 0;   // of clients
  uint64_t reads = 0;     // of partitions
  uint64_t attempts = 0;  // at partitions, here or on other nodes
  uint64_t appends = 0;   // in partitions that are here
  uint64_t parked = 0;    // fetches in partitions that are here
};

struct MemberCounters {
  raft::HostCounters host;
  ReplicaCounters replicas;
  ProduceTotals produce;
  FetchTotals fetch;
  DispatchCounters dispatch;
  RackBytes rack_bytes;
  Backlog backlog;
  uint64_t subscriptions = 0;
  uint64_t subscription_bytes = 0;
  uint64_t calls = 0;
  LogIndex metadata_version;
  Leader controller;
  uint64_t leaderless = 0;
  uint64_t under_replicated = 0;  // of those that this node leads
  // Of the disk, why this node had better not lead.
  bool disk_slow = false;
  bool disk_full = false;
  DiskSpace disk_space;
  uint64_t disk_refusals = 0;            // of entries, before they were proposed
  std::shared_ptr<const LogStats> logs;  // never null
  // Of the node that leads the metadata: the disks that will be full within a week.
  std::vector<DiskForecast> forecasts;
  StageTimes stages;
  // How far the consumer groups are that this node keeps. Never null.
  std::shared_ptr<const GroupLags> group_lags;
  std::shared_ptr<const QueueMetrics> queues;  // never null
  LockCounters locks;
  TransactionCounters transactions;
  std::optional<TierCounters> tier;
};

class Member final : private metadata::MetadataListener, private LeaderListener, private raft::GroupSink {
 public:
  struct Callbacks {
    // This node in its present state.
    std::function<internal::v1::NodeIdentity()> identity;
    // The cluster does not know this node (any more).
    std::function<void(const Status&)> on_unknown;
    // Group 0 took this replica out of service, the node's disk went back in time, or the node was removed: it has to stop.
    std::function<void(const Status&)> on_halt;
  };
  Member(const BrokerOptions& options, const BrokerSurroundings& around, security::Gate& gate, const internal::v1::NodeState& state,
         Callbacks callbacks, Random random);
  ~Member() override;

  // Opens group 0, or makes it: `campaign` on the founder that made the plan.
  Status Open(bool campaign);

  NodeId self() const { return self_; }
  const metadata::Image& image() const { return *machine_.image(); }
  const metadata::ChangeFeed& feed() const { return machine_.feed(); }
  NodeId controller() const { return leaders_.Of(metadata::kMetadataGroup).node; }
  CallBoard& board() { return board_; }
  Decisions& decisions() { return decisions_; }
  bool isolated() const { return image().nodes.size() > 1 && !host_.HearsPeers(); }
  bool leads_metadata() const { return controller_.leading(); }
  const raft::RaftCore* Replica(GroupId group) const { return host_.Find(group); }
  const partition::Partition* PartitionOf(GroupId group) const { return replicas_.Find(group); }
  Leader LeaderOf(GroupId group) const { return leaders_.Of(group); }

  // --- calls
  uint64_t Fetch(uint64_t ticket, const v1::FetchRequest& request, const Caller& caller, FetchDone done);
  void Cancel(uint64_t ticket);
  std::unique_ptr<ProduceSession> OpenProduce(ProduceSink& sink);
  std::unique_ptr<EventStream> Subscribe(const v1::SubscribeRequest& request, const Caller& caller, SubscribeSink& sink);
  std::unique_ptr<ConsumeStream> Consume(const v1::ConsumeRequest& first, const Caller& caller, ConsumeSink& sink);
  std::unique_ptr<EventStream> Watch(const v1::WatchMetadataRequest& request, const Caller& caller, WatchSink& sink);
  std::unique_ptr<ByteStream> OpenStream(std::string_view method, const std::string& request, const Caller& caller, ByteSink& sink) {
    return lock_calls_.OpenStream(method, request, caller, sink);
  }
  std::unique_ptr<ForwardSession> OpenForward(ForwardSink& sink);

  // --- peers and time
  // Whether the cluster has told of this node: where it is, or that it was removed.
  bool Knows(NodeId node) const;
  // These are in the cluster, whatever the image says (yet).
  void Meet(const internal::v1::JoinResponse& registered);
  // This one says so itself. It is answered at its address until the cluster tells of it.
  void Meet(const Peer& stranger);
  // A node that Knows() denies has sent a message. If it shares its address with another node, it is the one that runs there.
  void HeardFrom(NodeId node);
  void Receive(raft::PeerMessage message) { replicas_.Receive(std::move(message)); }
  void OnForwardAnswer(NodeId from, ForwardAnswer answer) { dispatcher_.OnForwardAnswer(from, std::move(answer)); }
  void OnForwardBroken(NodeId to) { dispatcher_.OnForwardBroken(to); }
  void OnUnreachable(NodeId node) {
    host_.PeerUnreachable(node);
    controller_.OnUnreachable(node);
  }
  void Tick();

  // --- the end: streams end with SHUTTING_DOWN, and others take over what is led here.
  void BeginShutdown();
  void StoreCommits() { host_.StoreCommits(); }
  bool leads_nothing() const { return transfers_.leads_nothing(); }
  bool audits() const { return audit_writer_->busy(); }

  MemberCounters counters() const;
  std::string Describe() const;
  const std::string& catch_up_obstacle() const { return catch_up_.obstacle(); }

 private:
  MemberContext Context();
  AccessContext ContextOfAccess();
  Subscription::Surroundings AroundSubscriptions();
  Backlog backlog() const;
  uint64_t CountUnderReplicated() const;
  void FollowImage();
  void Confirm();
  void LookForSelf();
  void SetPeers();
  void ProtectLogs();
  std::vector<std::string> Warnings() const;

  // metadata::MetadataListener: inside of group 0.
  void OnImage(const metadata::Shared<metadata::Image>& before, const metadata::Shared<metadata::Image>& after) override;
  void OnLeadership(const raft::StateMachine::Leadership& leadership) override;
  void OnHalt(const Status& reason) override;
  // LeaderListener
  void OnLeader(GroupId group, const Leader& leader) override;
  // raft::GroupSink: of group 0.
  void OnGroup(GroupId group, const Status& status) override;

  const BrokerOptions& options_;
  const BrokerSurroundings around_;
  security::Gate& gate_;
  const internal::v1::NodeState state_;
  const Callbacks callbacks_;
  const NodeId self_;
  TickClock time_;
  ClusterClock cluster_clock_;
  Random random_;
  RackTraffic rack_traffic_;
  raft::RaftHost host_;
  metadata::MetadataMachine machine_;
  Authorizer authorizer_;
  metadata::HostMetadataLog metadata_log_;
  metadata::MetadataController controller_;
  LeaderTable leaders_;
  LeaderWaits waits_;
  ReplicaMover mover_;  // before the replicas: it is told when they close
  CatchUp catch_up_;    // so is this
  TierService tier_;    // they use it
  Replicas replicas_;
  LogSizes sizes_;
  Dispatcher dispatcher_;
  PartitionReads reads_;
  CallBoard board_;
  Decisions decisions_;
  ProduceTotals produce_totals_;
  FetchTotals fetch_totals_;
  StreamBuffers stream_buffers_;
  Fetches fetches_;
  GroupDescriptions descriptions_;
  TopicCalls topic_calls_;
  PartitionCalls partition_calls_;
  ClusterCalls cluster_calls_;
  NodeCalls node_calls_;
  MoveCalls move_calls_;
  RecoveryCalls recovery_calls_;
  ConsumeCalls consume_calls_;
  KeyCalls key_calls_;
  ProducerCalls producer_calls_;
  LeadershipChecks leadership_checks_;
  CoordinatorRegistry coordinators_;
  GroupCalls group_calls_;
  LockCalls lock_calls_;
  CommitWriter commit_writer_;
  MarkerWriter marker_writer_;
  TransactionCalls transaction_calls_;
  QueueCalls queue_calls_;
  MembershipCalls membership_calls_;
  LogComparisons comparisons_;
  SetAsideCopies set_aside_;
  ClockWatch clock_watch_;
  DiskSpaceGate disk_space_gate_;
  LogWatch log_watch_;
  const std::vector<CallService*> services_;
  const std::unique_ptr<AuditWriter> audit_writer_;
  const std::unique_ptr<ProviderCalls> provider_calls_;
  const std::array<std::unique_ptr<CallService>, 5> access_services_;
  DiskWatch disk_;
  LeadershipTransfers transfers_;
  std::vector<DiskForecast> forecasts_;

  metadata::Shared<metadata::Image> followed_;
  bool follow_posted_ = false;
  bool confirming_ = false;
  raft::Tick confirm_at_ = 0;
  std::vector<Peer> peers_;
  std::map<NodeId, Peer> strangers_;  // peers by their own word
  internal::v1::JoinResponse met_;    // when it registered last
  NodeId heard_;                      // by HeardFrom, lately
  raft::Tick heard_until_ = raft::kNever;
  uint64_t next_subscription_ = 1;
  std::map<std::string, Subscription*> subscriptions_;
  uint64_t next_watch_ = 1;
  std::map<uint64_t, GroupStream*> group_streams_;
  std::map<uint64_t, MetadataWatch*> watches_;  // in the order of their coming
  std::set<uint64_t> syncing_;                  // fetches that wait for the metadata
  bool stopping_ = false;
  raft::Tick open_again_ = raft::kNever;  // group 0 could not be made
};

}  // namespace flotilla::broker
