#include "server/broker/wiring/member.h"

#include <glog/logging.h>

#include <algorithm>
#include <limits>
#include <tuple>
#include <utility>

#include "server/broker/calls/group_view.h"
#include "server/broker/coordinators/make_coordinators.h"
#include "server/broker/limits.h"
#include "server/broker/messages/describe.h"
#include "server/errors/refusal.h"
#include "server/metadata/config_schema.h"
#include "server/metadata/limits.h"
#include "server/metadata/replay.h"
#include "server/security/gate.h"
#include "server/security/permission.h"

namespace flotilla::broker {
namespace {

// Leaders that should be elsewhere are looked for four times a second.
constexpr raft::Tick kBalanceTicks = 5;
// What is still led a second after it was handed over, by a node that stops, is handed over once more.
constexpr raft::Tick kHandOverAgainTicks = 20;
// What disks will do is thought about every 10 s, as soon as sizes of logs are told anew.
constexpr raft::Tick kForecastTicks = 200;
// A disk without room is looked after every second.
constexpr raft::Tick kMakeRoomTicks = 20;
// Streams look at their clocks twice a second.
constexpr raft::Tick kStreamTicks = 10;
// A metadata replica that could not be made is tried again once a second.
constexpr raft::Tick kOpenAgainTicks = 20;
// And so is the question whether the metadata is up to date, after a start.
constexpr raft::Tick kConfirmAgainTicks = 10;
// With a heartbeat and a sync, every replica has stored a commit index within a second.
constexpr Duration kStoreCommitsEvery = std::chrono::milliseconds(500);
// Makes a reused term unlikely, and leaves Kafka's 31-bit leader epochs enough for millions of restarts.
constexpr uint32_t kSkippedTermsMax = 1000;
// A message shows for this long which of two nodes runs at their address. The metadata decides otherwise.
constexpr Duration kHeardAtAddressFor = std::chrono::seconds(5);

raft::HostOptions HostOptionsOf(const BrokerOptions& options, const internal::v1::NodeState& state) {
  raft::HostOptions host;
  host.node = NodeId{state.node_id()};
  host.boot = state.boot();
  host.core = options.core;
  host.core.skipped_terms_max = kSkippedTermsMax;
  host.recovery_exempt = {metadata::kMetadataGroup};
  host.keep_entries_for_followers = options.keep_entries_for_followers;
  return host;
}

raft::Configuration ConfigurationOf(const internal::v1::BootstrapRequest& founding) {
  raft::Configuration configuration;
  for (const internal::v1::FoundingMember& member : founding.members()) {
    auto& list = member.voter() ? configuration.voters : configuration.learners;
    list.push_back({.node = NodeId{member.node_id()}, .incarnation = 0});
  }
  configuration.Normalize();
  return configuration;
}

// Its replica of the metadata: the store knows it once it was made, and it may have gone on alone since.
ReplicaId MetadataReplicaOf(const internal::v1::NodeState& state, const storage::LogReader& logs) {
  const Result<storage::GroupIdentity> stored = logs.Identity(metadata::kMetadataGroup);
  return stored.ok() ? stored->self : ReplicaId{.node = NodeId{state.node_id()}, .incarnation = state.metadata_incarnation()};
}

}  // namespace

Member::Member(const BrokerOptions& options, const BrokerSurroundings& around, security::Gate& gate, const internal::v1::NodeState& state,
               Callbacks callbacks, Random random)
    : options_(options),
      around_(around),
      gate_(gate),
      state_(state),
      callbacks_(std::move(callbacks)),
      self_(state.node_id()),
      time_(around.clock, options.tick),
      cluster_clock_(around.clock),
      random_(random),
      rack_traffic_(around.network),
      host_(HostOptionsOf(options, state), around.executor, around.readers, around.store, rack_traffic_, random_.Fork()),
      machine_(options.description.features, options.metadata_snapshot_bytes),
      authorizer_(machine_, gate, around.clock),
      metadata_log_(host_),
      controller_({.self = MetadataReplicaOf(state, around.store),
                   .liveness = {},
                   .disk_reserve_bytes = options.disk.reserve_bytes,
                   .clock_is_sure = [this] { return cluster_clock_.DoubtfulUntilMs() != std::numeric_limits<int64_t>::max(); }},
                  metadata_log_, machine_, cluster_clock_, random_.Fork()),
      waits_(around.executor, time_),
      mover_(Context()),
      catch_up_(Context()),
      tier_(Context(), options.tier,
            {.decisions = decisions_,
             .store = around.tier,
             .disk_space = [this] { return disk_.space(); },
             .disk_reserve_bytes = options.disk.reserve_bytes},
            Random(Random(random).Next() ^ 0x74696572)),
      replicas_({.host = host_,
                 .store = around.store,
                 .executor = around.executor,
                 .readers = around.readers,
                 .time = time_,
                 .leaders = leaders_,
                 .compare = [this](GroupId group, LogComparisons::Done done) { comparisons_.CompareReplica(group, std::move(done)); },
                 .append_clock = &cluster_clock_,
                 .witness = &cluster_clock_,
                 .disks = &disk_space_gate_,
                 .remote = tier_.remote()},
                self_, options.partition),
      sizes_(host_, replicas_, around.store, time_),
      dispatcher_({.self = self_,
                   .executor = around.executor,
                   .time = time_,
                   .replicas = replicas_,
                   .leaders = leaders_,
                   .network = around.network,
                   .authorizer = authorizer_,
                   .rack_traffic = rack_traffic_},
                  Random(random)),  // a copy of what began `random_`: nobody else's draws move
      reads_({.self = self_,
              .executor = around.executor,
              .time = time_,
              .metadata = machine_,
              .leaders = leaders_,
              .dispatcher = dispatcher_,
              .waits = waits_}),
      board_({.self = self_,
              .executor = around.executor,
              .time = time_,
              .metadata = machine_,
              .leaders = leaders_,
              .waits = waits_,
              .network = around.network,
              .host = host_,
              .authorizer = authorizer_}),
      decisions_(around.executor, controller_),
      fetches_({.executor = around.executor, .time = time_, .metadata = machine_, .reads = reads_}, fetch_totals_),
      descriptions_(Context()),
      topic_calls_(Context(), decisions_, descriptions_),
      partition_calls_(Context(), descriptions_),
      cluster_calls_(Context(), decisions_, descriptions_, [this] { return Warnings(); }),
      node_calls_(Context(), decisions_, descriptions_),
      move_calls_(Context(), decisions_, descriptions_),
      recovery_calls_(Context(), decisions_),
      consume_calls_(Context(),
                     [this](const v1::GrantCreditRequest& request, const std::string& principal) -> std::optional<int64_t> {
                       const auto found = subscriptions_.find(request.subscription_id());
                       if (found == subscriptions_.end()) return std::nullopt;
                       // Ids can be guessed, so another user's subscription looks like one that has ended.
                       const bool own = security::UserOf(found->second->principal()) == security::UserOf(principal);
                       if (authorizer_.Enforces(principal) && !own) return std::nullopt;
                       return found->second->Grant(request.total_bytes());
                     }),
      key_calls_(Context(), waits_),
      producer_calls_(Context(), decisions_),
      leadership_checks_(around.executor, host_, replicas_),
      // Draws of its own, from a number that nobody else's come from.
      coordinators_({.executor = around.executor,
                     .time = time_,
                     .metadata = machine_,
                     .replicas = replicas_,
                     .dispatcher = dispatcher_,
                     .leadership = leadership_checks_},
                    options.lock_log, Random(Random(random).Next() ^ 0x67726f757073)),
      group_calls_(Context(), coordinators_, around.readers),
      lock_calls_(Context(),
                  {.coordinators = coordinators_,
                   .store = around.store,
                   .readers = around.readers,
                   .streams = options.streams,
                   .secret_number = options.secret_number},
                  Random(Random(random).Next() ^ 0x7061746873)),
      commit_writer_({.time = time_, .metadata = machine_, .leaders = leaders_, .dispatcher = dispatcher_, .waits = waits_},
                     produce_totals_, board_, around.readers, Random(Random(random).Next() ^ 0x636f6d6d6974)),
      marker_writer_({.executor = around.executor,
                      .time = time_,
                      .metadata = machine_,
                      .leaders = leaders_,
                      .dispatcher = dispatcher_,
                      .waits = waits_}),
      transaction_calls_(Context(), {.coordinators = coordinators_,
                                     .groups = group_calls_.transactions(),
                                     .commit_writer = commit_writer_,
                                     .marker_writer = marker_writer_}),
      queue_calls_(Context(), {.coordinators = coordinators_, .workers = around.readers, .commits = transaction_calls_.commits()}),
      membership_calls_(Context(), decisions_, sizes_,
                        {.identity = callbacks_.identity,
                         .disk_space = [this] { return disk_.space(); },
                         .warnings = [this] { return Warnings(); },
                         .unfit_to_lead = [this] { return !disk_.fitness().fit(); },
                         .store_problem = [this] { return tier_.StoreProblem(); },
                         .on_unknown = callbacks_.on_unknown}),
      comparisons_(Context(), around.store, around.readers),
      set_aside_(Context(), comparisons_, around.set_aside, around.readers),
      clock_watch_(Context(), cluster_clock_),
      disk_space_gate_(Context(), options.disk.reserve_bytes, options.disk_space, [this] { return tier_.Warning(); }),
      log_watch_(Context()),
      services_{&clock_watch_, &topic_calls_, &partition_calls_,   &cluster_calls_, &consume_calls_,    &key_calls_,       &producer_calls_,
                &group_calls_, &lock_calls_,  &transaction_calls_, &queue_calls_,   &membership_calls_, &disk_space_gate_, &log_watch_,
                &tier_,        &comparisons_, &set_aside_},
      audit_writer_(MakeAuditWriter(ContextOfAccess())),
      provider_calls_(MakeProviderCalls(ContextOfAccess())),
      access_services_{MakeLoginCalls(ContextOfAccess()), MakeSecurityCalls(ContextOfAccess()), MakeQuotaReports(ContextOfAccess()),
                       MakeAuditCalls(ContextOfAccess()), MakeRackTrafficCalls(ContextOfAccess())},
      disk_(options.disk, around.store, around.clock, options.disk_space),
      transfers_(Context()),
      followed_(machine_.image()) {
  dispatcher_.set_transaction_coordinators(transaction_calls_.coordinators());
  RegisterMakeCoordinators(board_, decisions_, machine_);
  machine_.AddListener(*this);
  leaders_.AddListener(waits_);
  leaders_.AddListener(*this);
  replicas_.AddListener(dispatcher_);
  replicas_.AddListener(membership_calls_);
  replicas_.AddListener(key_calls_);
  SetPeers();
}

Member::~Member() { host_.CloseGroup(metadata::kMetadataGroup); }

MemberContext Member::Context() {
  return {.self = self_,
          .election_ticks = options_.core.election_ticks,
          .executor = around_.executor,
          .time = time_,
          .host = host_,
          .metadata = machine_,
          .controller = controller_,
          .leaders = leaders_,
          .replicas = replicas_,
          .dispatcher = dispatcher_,
          .reads = reads_,
          .network = around_.network,
          .board = board_,
          .sizes = sizes_,
          .mover = mover_,
          .authorizer = authorizer_};
}

AccessContext Member::ContextOfAccess() {
  return {.member = Context(),
          .decisions = decisions_,
          .gate = gate_,
          .options = options_.access,
          .passwords = around_.passwords != nullptr ? *around_.passwords : around_.readers,
          .providers = around_.providers != nullptr ? *around_.providers : around_.readers};
}

Status Member::Open(bool campaign) {
  const GroupId group = metadata::kMetadataGroup;
  if (around_.store.Bounds(group).ok()) {
    FLOTILLA_RETURN_IF_ERROR(host_.OpenGroup(group, machine_));
    const raft::RaftCore* core = host_.Find(group);
    // Nobody else could lead.
    if (core->configuration().voters == std::vector{core->self()}) host_.Campaign(group);
    comparisons_.CompareReplica(group, [this](const Status& contained) {
      if (raft::IsDivergence(contained)) host_.FailGroup(metadata::kMetadataGroup, contained);
    });
    return {};
  }
  return host_.CreateGroup({.group = group,
                            .identity = {.self = {self_, state_.metadata_incarnation()}, .label = "metadata"},
                            // One that joins is told by the leader who is in it.
                            .configuration = state_.has_founding() ? ConfigurationOf(state_.founding()) : raft::Configuration{},
                            .campaign = campaign},
                           machine_, *this);
}

void Member::OnGroup(GroupId group, const Status& status) {
  // A disk that is full now may have room later.
  if (status.reason() == Reason::kDiskFull) {
    open_again_ = host_.now() + kOpenAgainTicks;
  } else if (!status.ok()) {
    callbacks_.on_halt(status);
  }
  LOG_IF(ERROR, !status.ok()) << "metadata_not_opened group=" << group << " reason=\"" << status << '"';
}

// --- Calls

uint64_t Member::Fetch(uint64_t ticket, const v1::FetchRequest& request, const Caller& caller, FetchDone done) {
  for (const v1::FetchPartition& wanted : request.partitions()) {
    const Refusal missing = RefusalOf(FindPartition(wanted.topic(), wanted.partition(), image()).status());
    if (missing != Refusal::kTopicNotFound && missing != Refusal::kPartitionNotFound) continue;
    // It may have been made through another node a moment ago.
    syncing_.insert(ticket);
    board_.SyncMetadata([this, ticket, request, caller, done = std::move(done)](const Status& synced) {
      if (syncing_.erase(ticket) != 0) fetches_.Begin(ticket, request, caller, done, synced);
    });
    return ticket;
  }
  fetches_.Begin(ticket, request, caller, std::move(done));
  return ticket;
}

void Member::Cancel(uint64_t ticket) {
  board_.Cancel(ticket);
  syncing_.erase(ticket);
  fetches_.Cancel(ticket);
}

std::unique_ptr<ProduceSession> Member::OpenProduce(ProduceSink& sink) {
  return std::make_unique<ProduceSessionImpl>(
      AppendLane::Surroundings{.time = time_, .metadata = machine_, .leaders = leaders_, .dispatcher = dispatcher_, .waits = waits_},
      produce_totals_, sink);
}

Subscription::Surroundings Member::AroundSubscriptions() {
  return {.executor = around_.executor,
          .time = time_,
          .metadata = machine_,
          .leaders = leaders_,
          .reads = reads_,
          .totals = fetch_totals_,
          .buffers = stream_buffers_,
          .options = options_.streams};
}

std::unique_ptr<EventStream> Member::Subscribe(const v1::SubscribeRequest& request, const Caller& caller, SubscribeSink& sink) {
  const std::string id = SubscriptionId(self_, state_.boot(), next_subscription_++);
  auto subscription = std::make_unique<Subscription>(
      AroundSubscriptions(), id, request, caller, sink, [this, id] { subscriptions_.erase(id); },
      [this](std::function<void(const Status&)> then) { board_.SyncMetadata(std::move(then)); });
  subscriptions_.emplace(id, subscription.get());
  if (stopping_) subscription->End(NodeStopping());
  return subscription;
}

std::unique_ptr<ConsumeStream> Member::Consume(const v1::ConsumeRequest& first, const Caller& caller, ConsumeSink& sink) {
  const uint64_t number = next_subscription_++;
  Caller in_group = caller;
  in_group.group = first.start().group();
  if (in_group.rack.empty()) in_group.rack = RackOfCaller(first.start().rack());
  const auto open_reader = [this, number, &in_group](std::optional<int64_t> credit, SubscribeSink& records) {
    const std::string id = SubscriptionId(self_, state_.boot(), number);
    auto reader =
        std::make_unique<Subscription>(AroundSubscriptions(), id, credit, in_group, records, [this, id] { subscriptions_.erase(id); });
    subscriptions_.emplace(id, reader.get());
    if (stopping_) reader->End(NodeStopping());
    return reader;
  };
  auto stream = std::make_unique<GroupStream>(
      GroupStream::Surroundings{
          .executor = around_.executor, .time = time_, .metadata = machine_, .board = board_, .options = options_.streams},
      first, caller, sink, open_reader, [this, number] { group_streams_.erase(number); });
  group_streams_.emplace(number, stream.get());
  return stream;
}

std::unique_ptr<EventStream> Member::Watch(const v1::WatchMetadataRequest& request, const Caller& caller, WatchSink& sink) {
  const uint64_t number = next_watch_++;
  auto watch = std::make_unique<MetadataWatch>(MetadataWatch::Surroundings{.time = time_,
                                                                           .metadata = machine_,
                                                                           .leaders = leaders_,
                                                                           .controller = [this] { return controller(); },
                                                                           .options = options_.streams},
                                               request, caller.principal, sink, [this, number] { watches_.erase(number); });
  watches_.emplace(number, watch.get());
  if (stopping_) watch->End(NodeStopping());
  return watch;
}

std::unique_ptr<ForwardSession> Member::OpenForward(ForwardSink& sink) {
  return std::make_unique<ForwardSessionImpl>(ForwardSessionImpl::Surroundings{.self = self_,
                                                                               .time = time_,
                                                                               .metadata = machine_,
                                                                               .leaders = leaders_,
                                                                               .replicas = replicas_,
                                                                               .dispatcher = dispatcher_,
                                                                               .authorizer = authorizer_},
                                              sink);
}

// --- The metadata

void Member::OnImage(const metadata::Shared<metadata::Image>& /*before*/, const metadata::Shared<metadata::Image>& /*after*/) {
  if (std::exchange(follow_posted_, true)) return;
  around_.executor.Post([this] { FollowImage(); });
}

void Member::FollowImage() {
  follow_posted_ = false;
  const metadata::Shared<metadata::Image> before = std::exchange(followed_, machine_.image());
  if (!followed_->cluster) return;
  rack_traffic_.Follow(*followed_, options_.description.rack);
  SetPeers();
  const auto rate = static_cast<uint64_t>(metadata::IntegerOf(metadata::EffectiveSetting(*followed_, "move_rate_bytes")));
  host_.SetRecoveryRate(std::max<uint64_t>(1, rate * static_cast<uint64_t>(time_.tick().count()) / 1'000'000'000));
  if (!replicas_.begun()) {
    replicas_.Begin(followed_);
  } else {
    replicas_.Follow(followed_);
  }
  LookForSelf();
  for (const metadata::PartitionChanged& change : metadata::Between(*before, *followed_).partitions) {
    if (change.before == nullptr) continue;
    if (change.after == nullptr || change.after->group != change.before->group) leaders_.Forget(change.before->group);
  }
  board_.OnMetadata();
  for (CallService* service : services_) service->OnMetadata();
  // Ends and new partitions are told; streams may end meanwhile, but do not die here.
  for (const auto& [id, subscription] : subscriptions_) subscription->OnMetadata();
  for (const auto& [number, watch] : watches_) watch->OnMetadata();
}

// A node that was removed is told so by the metadata, if it still learns, or when it registers (ClusterLife).
void Member::LookForSelf() {
  if (!followed_->WasRemoved(self_)) return;
  callbacks_.on_halt(
      metadata::CheckIdentity({.cluster = followed_->cluster->id, .node = self_, .uuid = options_.description.uuid}, *followed_));
}

// Once: whatever this node did before it was restarted, it did with an image that the leader of the metadata knows.
void Member::Confirm() {
  if (!replicas_.begun() || replicas_.confirmed() || confirming_ || confirm_at_ > host_.now()) return;
  confirming_ = true;
  board_.SyncMetadata([this](const Status& synced) {
    confirming_ = false;
    confirm_at_ = host_.now() + kConfirmAgainTicks;
    if (!synced.ok()) return;
    FollowImage();
    replicas_.Confirm();
    gate_.Confirm();
    board_.Confirm();
  });
}

void Member::SetPeers() {
  std::map<NodeId, Peer> peers;
  const auto add = [&](NodeId id, const Uuid& uuid, const std::string& address) {
    if (id != self_) peers[id] = {.id = id, .uuid = uuid, .address = address};
  };
  const auto add_all = [&](const google::protobuf::RepeatedPtrField<internal::v1::FoundingMember>& members) {
    for (const internal::v1::FoundingMember& member : members) {
      if (image().WasRemoved(NodeId{member.node_id()})) continue;
      add(NodeId{member.node_id()}, Uuid::FromBytes(member.node_uuid()).value_or(Uuid()), member.peer_address());
    }
  };
  // Until the metadata is here: who founded the cluster, or who was in it when this node joined. The metadata knows better, and the
  // answer to the last registration knows better than an image that is older: nodes may have moved.
  add_all(state_.founding().members());
  add_all(state_.metadata_members());
  machine_.image()->nodes.ForEach(
      [&](NodeId id, const metadata::Shared<metadata::Node>& node) { add(id, node->description.uuid, node->description.peer_address); });
  if (LogIndex{met_.metadata_version()} > machine_.image()->version) add_all(met_.metadata_members());
  std::erase_if(strangers_, [&](const auto& stranger) { return peers.contains(stranger.first) || image().WasRemoved(stranger.first); });
  peers.insert(strangers_.begin(), strangers_.end());
  // Nodes share an address after a volume was lost. It is usually the newest one that runs there, but the lost volume may come back.
  const auto claim = [this](NodeId id) {
    const metadata::Node* node = image().FindNode(id);
    return std::tuple(id == heard_, node == nullptr || node->alive, id);
  };
  std::map<std::string, NodeId> owners;
  for (const auto& [id, peer] : peers) {
    NodeId& owner = owners.try_emplace(peer.address, id).first->second;
    if (claim(id) > claim(owner)) owner = id;
  }
  std::vector<Peer> list;
  for (const auto& [id, peer] : peers) {
    if (owners.at(peer.address) == id) list.push_back(peer);
  }
  if (list == peers_) return;
  peers_ = list;
  around_.network.SetPeers(peers_);
}

void Member::Meet(const internal::v1::JoinResponse& registered) {
  met_ = registered;
  SetPeers();
}

void Member::Meet(const Peer& stranger) {
  strangers_[stranger.id] = stranger;
  if (strangers_.size() > flotilla::limits::kNodesMax) strangers_.erase(strangers_.begin());
  SetPeers();
}

void Member::HeardFrom(NodeId node) {
  if (image().FindNode(node) == nullptr) return;
  heard_ = node;
  heard_until_ = time_.In(kHeardAtAddressFor);
  SetPeers();
}

bool Member::Knows(NodeId node) const {
  if (strangers_.contains(node)) return false;
  return node == self_ || image().WasRemoved(node) ||
         std::any_of(peers_.begin(), peers_.end(), [node](const Peer& peer) { return peer.id == node; });
}

void Member::OnLeadership(const raft::StateMachine::Leadership& leadership) {
  const bool known = leadership.leader.valid() && (leadership.role != raft::Role::kLeader || leadership.surely);
  around_.executor.Post([this, known, leader = Leader{.node = known ? leadership.leader.node : NodeId{}, .epoch = leadership.term}] {
    leaders_.Learn(metadata::kMetadataGroup, leader);
    if (!known) leaders_.Lost(metadata::kMetadataGroup, leader.epoch);
  });
}

void Member::OnHalt(const Status& reason) {
  around_.executor.Post([this, reason] { callbacks_.on_halt(reason); });
}

void Member::OnLeader(GroupId group, const Leader& /*leader*/) {
  if (group == metadata::kMetadataGroup) confirm_at_ = host_.now();
  for (CallService* service : services_) service->OnLeader(group);
  for (const auto& [number, watch] : watches_) watch->OnLeader(group);
}

// --- Time

void Member::Tick() {
  host_.Tick();
  time_.Advance(host_.now());
  if (open_again_ <= host_.now()) {
    open_again_ = raft::kNever;
    if (const Status opened = Open(false); !opened.ok()) callbacks_.on_halt(opened);
  }
  if (heard_until_ <= host_.now()) {
    heard_ = {};
    heard_until_ = raft::kNever;
    SetPeers();
  }
  if (host_.now() % time_.Ticks(kStoreCommitsEvery) == 0) ProtectLogs();
  controller_.Tick(host_.now());
  disk_.Tick();
  Confirm();
  replicas_.Tick();
  mover_.Tick();
  if (options_.tracks_catch_up) catch_up_.Tick();
  sizes_.Tick();
  waits_.Tick();
  dispatcher_.Tick();
  fetches_.Tick();
  board_.Tick();
  // How long does work wait that is posted now?
  const MonotonicTime posted = around_.clock.Now();
  around_.executor.Post([this, posted] { dispatcher_.stage_times().queue.Add(around_.clock.Now() - posted); });
  coordinators_.Tick();
  for (CallService* service : services_) service->Tick();
  for (const auto& service : access_services_) service->Tick();
  audit_writer_->Tick();
  provider_calls_->Tick();
  if (host_.now() % kStreamTicks == 0) {
    for (const auto& [id, subscription] : subscriptions_) subscription->Tick();
    for (const auto& [number, stream] : group_streams_) stream->Tick();
    for (const auto& [number, watch] : watches_) watch->Tick();
  }
  if (host_.now() % kMakeRoomTicks == 0 && disk_.fitness().nearly_full()) {
    replicas_.ForEachOpen([](GroupId, partition::Partition& partition) { partition.HurryRetention(); });
  }
  if (host_.now() % kForecastTicks == 0) forecasts_ = ForecastDisks(image(), controller_.reports(), controller_.growth());
  if (host_.now() % kBalanceTicks == 0 && !stopping_) transfers_.Balance(!disk_.fitness().fit());
  if (host_.now() % kHandOverAgainTicks == 0 && stopping_) transfers_.HandOver();
}

// One replica that has less than it acknowledged shows that the whole disk went back in time, with the votes of all its replicas.
void Member::ProtectLogs() {
  host_.StoreCommits();
  if (const Status rollback = replicas_.Rollback(); !rollback.ok()) callbacks_.on_halt(rollback);
}

std::vector<std::string> Member::Warnings() const {
  std::vector<std::string> warnings = options_.warnings();
  if (security::ModeOf(image()) == security::Mode::kOn) {
    std::erase_if(warnings, [](const std::string& warning) { return warning.starts_with("INSECURE: it demands no certificate"); });
  }
  if (std::optional<std::string> warning = audit_writer_->Warning()) warnings.push_back(*std::move(warning));
  for (std::string& warning : provider_calls_->Warnings()) warnings.push_back(std::move(warning));
  for (std::string& warning : set_aside_.Warnings()) warnings.push_back(std::move(warning));
  for (std::string& warning : disk_.Warnings(DiskFullAdvice(image()))) warnings.push_back(std::move(warning));
  if (std::optional<std::string> stalled = log_watch_.Warning()) warnings.push_back(*std::move(stalled));
  if (std::optional<std::string> failing = tier_.Warning()) warnings.push_back(*std::move(failing));
  return warnings;
}

// --- The end

void Member::BeginShutdown() {
  if (std::exchange(stopping_, true)) return;
  membership_calls_.SetStopping();
  audit_writer_->Hurry();
  const Status stopping(Reason::kShuttingDown, "this node is about to stop; use another node");
  for (const auto& [id, subscription] : subscriptions_) subscription->End(stopping);
  for (const auto& [number, watch] : watches_) watch->End(stopping);
  lock_calls_.EndAll(stopping);
  transfers_.HandOver();
}

// --- Views

Backlog Member::backlog() const {
  Backlog backlog{.calls = board_.size(),
                  .metadata_syncs = board_.syncs(),
                  .decisions = decisions_.size(),
                  .leader_waits = waits_.size(),
                  .fetches = fetches_.size(),
                  .reads = reads_.size(),
                  .attempts = dispatcher_.size()};
  replicas_.ForEachOpen([&](GroupId, const partition::Partition& partition) {
    backlog.appends += partition.waiting_appends();
    backlog.parked += partition.waiting_fetches();
  });
  return backlog;
}

MemberCounters Member::counters() const {
  MemberCounters counters{.host = host_.counters(),
                          .replicas = replicas_.counters(),
                          .produce = produce_totals_,
                          .fetch = fetch_totals_,
                          .dispatch = dispatcher_.counters(),
                          .rack_bytes = rack_traffic_.bytes(),
                          .backlog = backlog(),
                          .subscriptions = subscriptions_.size(),
                          .subscription_bytes = stream_buffers_.bytes(),
                          .calls = board_.size(),
                          .metadata_version = image().version,
                          .controller = leaders_.Of(metadata::kMetadataGroup),
                          .under_replicated = CountUnderReplicated(),
                          .disk_slow = disk_.fitness().slow(),
                          .disk_full = disk_.fitness().full(),
                          .disk_space = disk_.space(),
                          .disk_refusals = disk_space_gate_.refusals(),
                          .logs = log_watch_.figures(),
                          .forecasts = forecasts_,
                          .stages = dispatcher_.ReadStageTimes(),
                          .group_lags = group_calls_.lags(),
                          .queues = queue_calls_.metrics(),
                          .locks = lock_calls_.counters(),
                          .transactions = transaction_calls_.counters(),
                          .tier = tier_.counters()};
  image().groups.ForEach([&](GroupId group, const metadata::PartitionKey&) {
    if (leaders_.Of(group).node.value() == 0) ++counters.leaderless;
  });
  return counters;
}

uint64_t Member::CountUnderReplicated() const {
  uint64_t count = 0;
  replicas_.ForEachOpen([&](GroupId group, const partition::Partition&) {
    const raft::RaftCore* core = host_.Find(group);
    if (core == nullptr || core->role() != raft::Role::kLeader) return;
    const PartitionPlace place = PlaceOf(group, image());
    if (place.partition != nullptr && UnderReplicated(core->status(), host_.now(), WantedReplicas(place, image()))) ++count;
  });
  return count;
}

std::string Member::Describe() const {
  const ReplicaCounters replicas = replicas_.counters();
  std::string text = "joined as node " + std::to_string(self_.value());
  if (!image().cluster) return text + ", waiting for the metadata";
  text += ", " + std::to_string(replicas.replicas - std::min(replicas.replicas, replicas.not_open)) + "/" +
          std::to_string(replicas.replicas) + " replicas open, leads " + std::to_string(replicas.leading);
  if (controller().value() == 0) text += ", no metadata leader";
  return text;
}

}  // namespace flotilla::broker
