#include "server/broker/calls/cluster_calls.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "proto/methods.h"
#include "server/broker/calls/health.h"
#include "server/broker/limits.h"
#include "server/broker/messages/describe.h"
#include "server/broker/messages/paging.h"
#include "server/errors/refusal.h"
#include "server/metadata/config_schema.h"
#include "server/metadata/move_plan.h"
#include "server/metadata/transactional_topics.h"
#include "server/security/permission.h"

namespace flotilla::broker {
namespace {

// What keeps replicas on nodes that are being decommissioned. Sizes do not matter for that.
std::vector<std::string> Obstacles(const metadata::Image& image) {
  return image.NodesInUse() == image.nodes.size() ? std::vector<std::string>() : metadata::PlanMoves(image, {}, {}).obstacles;
}

// Health shows at most this many old transactions; `flotilla transaction list` shows all.
constexpr int32_t kOldTransactionsMax = 10;

bool HasTransactionalTopic(const metadata::Image& image) {
  bool found = false;
  image.topics.ForEach(
      [&found](const Uuid&, const metadata::Shared<metadata::Topic>& topic) { found = found || metadata::AcceptsTransactions(*topic); });
  return found;
}

}  // namespace

// What GetHealth asks other nodes for, in parallel.
struct ClusterCalls::HealthInputs {
  bool controller_answers = false;
  std::optional<GroupDescriptions::Found> groups;
  std::optional<std::vector<v1::TransactionDescription>> old_transactions;
};

ClusterCalls::ClusterCalls(const MemberContext& member, Decisions& decisions, GroupDescriptions& descriptions,
                           std::function<std::vector<std::string>()> warnings)
    : member_(member), decisions_(decisions), descriptions_(descriptions), warnings_(std::move(warnings)) {
  member_.board.Register(this, &ClusterCalls::GetHealth);
  member_.board.Register(this, &ClusterCalls::GetMetadata, {.look = Look::kCopy});
  member_.board.Register(this, &ClusterCalls::RaiseFeatureLevel, {.place = Place::kMetadataLeader});
}

// --- Health

void ClusterCalls::GetHealth(PendingCall call, const v1::GetHealthRequest& /*request*/) {
  const Leader controller = member_.leaders.Of(metadata::kMetadataGroup);
  const metadata::Node* node = member_.image().FindNode(controller.node);
  const Caller* caller = call.caller();
  // Passed on already, or nobody to pass it on to.
  if (controller.node == member_.self || node == nullptr || caller == nullptr || call.forwarded()) {
    return HealthHere(call, controller.node == member_.self);
  }
  member_.board.CallNode(*node,
                         {.method = PathOf<v1::GetHealthRequest>(),
                          .principal = caller->principal,
                          .timeout = limits::kDescribeTimeout,
                          .grace = limits::kDescribeTimeout},
                         [this, call](const NodeResponse& response) {
                           const Result<v1::GetHealthResponse> health = Decoded<v1::GetHealthResponse>(response.bytes);
                           health.ok() ? call.RespondWith(*health) : HealthHere(call, false);
                         });
}

void ClusterCalls::HealthHere(PendingCall call, bool controller_answers) {
  const auto inputs = std::make_shared<HealthInputs>();
  inputs->controller_answers = controller_answers;
  ListOldTransactions(call, inputs);
  std::vector<GroupId> groups;
  member_.image().groups.ForEach([&groups](GroupId group, const metadata::PartitionKey&) { groups.push_back(group); });
  descriptions_.Ask(groups, [this, call, inputs](const GroupDescriptions::Found& found) {
    inputs->groups = found;
    AnswerHealthIfComplete(call, *inputs);
  });
}

void ClusterCalls::ListOldTransactions(PendingCall call, const std::shared_ptr<HealthInputs>& inputs) {
  if (!HasTransactionalTopic(member_.image())) {
    inputs->old_transactions.emplace();
    return;
  }
  v1::ListTransactionsRequest request;
  request.set_min_age_ms(metadata::IntegerOf(metadata::EffectiveSetting(member_.image(), "transaction_warn_ms")));
  request.set_page_size(kOldTransactionsMax);
  // A forwarded GetHealth has kDescribeTimeout in all.
  const Caller self{.principal = "", .address = "", .deadline = member_.time.clock().Now() + limits::kDescribeTimeout / 2};
  member_.board.Begin(0, PathOf<v1::ListTransactionsRequest>(), request.SerializeAsString(), self,
                      [this, call, inputs](const Result<std::string>& bytes) {
                        // A coordinator without a leader is reported as a leaderless partition.
                        const Result<v1::ListTransactionsResponse> listed = Decoded<v1::ListTransactionsResponse>(bytes);
                        std::vector<v1::TransactionDescription>& old = inputs->old_transactions.emplace();
                        if (listed.ok()) old.assign(listed->transactions().begin(), listed->transactions().end());
                        AnswerHealthIfComplete(call, *inputs);
                      });
}

void ClusterCalls::AnswerHealthIfComplete(PendingCall call, const HealthInputs& inputs) {
  if (!inputs.groups || !inputs.old_transactions) return;
  HealthView view{.image = member_.image(),
                  .leaders = member_.leaders,
                  .controller = inputs.controller_answers ? member_.self : NodeId{},
                  .reports = member_.controller.reports(),
                  .groups = *inputs.groups,
                  .replacements = member_.controller.PlanReplacements().pending,
                  .voters = member_.controller.configuration().voters,
                  .voter_obstacle = member_.controller.VoterObstacle(),
                  .old_transactions = *inputs.old_transactions,
                  .now_ms = member_.time.clock().WallMillis()};
  if (inputs.controller_answers) {
    view.obstacles = Obstacles(member_.image());
    view.forecasts = ForecastDisks(member_.image(), view.reports, member_.controller.growth());
  } else {
    view.reports = {{member_.self, view.reports[member_.self]}};
    view.reports[member_.self].warnings = warnings_();
  }
  call.RespondWith(JudgeHealth(view));
}

// --- Metadata

Reply<v1::GetMetadataResponse> ClusterCalls::GetMetadata(PendingCall call, const v1::GetMetadataRequest& request) {
  if (request.min_version() < 0) return InvalidField("min_version", std::to_string(request.min_version()) + " is negative");
  if (member_.image().version < LogIndex{static_cast<uint64_t>(request.min_version())}) {
    waiting_.emplace(call, request);
    return kDeferred;
  }
  return MetadataFor(call, request);
}

Result<v1::GetMetadataResponse> ClusterCalls::MetadataFor(PendingCall call, const v1::GetMetadataRequest& request) {
  const metadata::Image& image = member_.image();
  FLOTILLA_ASSIGN_OR_RETURN(const Page page, PageOf(request.page_size(), request.page_token()));
  if (const auto count = static_cast<size_t>(request.topics_size()); count > limits::kRequestItemsMax) {
    return OverLimit("topics", std::to_string(count) + " topics; the limit is " + std::to_string(limits::kRequestItemsMax), count,
                     limits::kRequestItemsMax);
  }
  v1::GetMetadataResponse response;
  response.set_cluster_id(image.cluster ? image.cluster->id.ToString() : "");
  response.set_version(static_cast<int64_t>(image.version.value()));
  response.set_controller_node_id(static_cast<int32_t>(member_.leaders.Of(metadata::kMetadataGroup).node.value()));
  if (page.after.empty()) {
    image.nodes.ForEach([&](NodeId, const metadata::Shared<metadata::Node>& node) { *response.add_nodes() = DescribeNode(*node); });
  }
  std::vector<const metadata::Topic*> topics;
  for (const v1::TopicRef& ref : request.topics()) {
    FLOTILLA_ASSIGN_OR_RETURN(topics.emplace_back(), FindTopic(ref, image));
  }
  if (request.topics().empty() && !request.nodes_only()) {
    image.topic_names.ForEachFrom({std::string(metadata::kDefaultNamespace), page.after},
                                  [&](const metadata::TopicName& name, const Uuid& topic) {
                                    if (name.topic_namespace != metadata::kDefaultNamespace) return false;
                                    const bool seen = security::Sees(image, call.principal(), *image.FindTopic(topic));
                                    if (seen && name.name > page.after) topics.push_back(image.FindTopic(topic));
                                    return topics.size() <= page.size;
                                  });
  }
  std::sort(topics.begin(), topics.end(), [](const auto* a, const auto* b) { return a->name < b->name; });
  std::erase_if(topics, [&](const auto* topic) { return topic->name <= page.after; });
  if (topics.size() > page.size) {
    topics.resize(page.size);
    response.set_next_page_token(TokenAfter(topics.back()->name));
  }
  for (const metadata::Topic* topic : topics) *response.add_topics() = DescribeTopicMetadata(*topic, member_.leaders);
  return response;
}

// --- The feature level

Reply<v1::RaiseFeatureLevelResponse> ClusterCalls::RaiseFeatureLevel(PendingCall call, const v1::RaiseFeatureLevelRequest& request) {
  if (request.feature_level() < 0) {
    return Status(Reason::kInvalidArgument, "feature_level " + std::to_string(request.feature_level()) + " is negative; levels begin at 1")
        .With("field", "feature_level")
        .With("value", std::to_string(request.feature_level()));
  }
  const metadata::RaiseFeatureLevel wanted{.level = static_cast<uint32_t>(request.feature_level()),
                                           .validate_only = request.validate_only()};
  return decisions_.Serve(call, wanted, [](const metadata::Answer& answer) {
    v1::RaiseFeatureLevelResponse response;
    response.set_feature_level(static_cast<int32_t>(answer.outcome.feature_level));
    response.set_previous_feature_level(static_cast<int32_t>(answer.outcome.feature_level_before));
    return response;
  });
}

void ClusterCalls::OnMetadata() {
  std::erase_if(waiting_, [this](const auto& waiting) {
    if (member_.image().version < LogIndex{static_cast<uint64_t>(waiting.second.min_version())}) return false;
    waiting.first.RespondBytes(Encoded(MetadataFor(waiting.first, waiting.second)));
    return true;
  });
}

void ClusterCalls::Tick() {
  std::erase_if(waiting_, [this](const auto& waiting) {
    // Its answer leaves a little before the board gives it up.
    if (waiting.first.deadline() > member_.time.now() + 1) return false;
    waiting.first.Fail(
        Status(Reason::kNoLeader, "this node has not applied the metadata version that was asked for in time; retry, or use another node"));
    return true;
  });
}

}  // namespace flotilla::broker
