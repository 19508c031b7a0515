#include "server/metadata/voters.h"

#include <algorithm>
#include <optional>
#include <tuple>
#include <utility>
#include <vector>

#include "server/metadata/failure_domains.h"
#include "server/metadata/founding.h"

namespace flotilla::metadata {
namespace {

class Seats {
 public:
  Seats(const Image& image, const raft::Configuration& configuration, const LearnerSight& learners)
      : image_(image), configuration_(configuration) {
    for (const ReplicaId& voter : configuration.voters) {
      if (InUse(voter.node)) voters_.push_back(voter);
    }
    for (const ReplicaId& learner : configuration.learners) {
      if (!InUse(learner.node) || !Lives(learner.node)) continue;
      if (learners.caught_up.contains(learner.node)) {
        candidates_.push_back(learner);
      } else if (!learners.stuck.contains(learner.node)) {
        late_.push_back(learner);
      }
    }
    FillSeats();
    Vacate([](size_t crowding) { return crowding / kSharedMachine; });
    // Four survive no more failed nodes than three, so a rack need not keep two of their seats.
    if (voters_.size() == 4) Vacate([](size_t crowding) { return crowding % kSharedMachine; });
    if (voters_.size() == configuration_.voters.size()) SpreadOverRacks();
  }

  // Why the voters may not be those that are planned. Empty: they may.
  std::string Obstacle() const {
    if (voters_.size() < configuration_.voters.size() && voters_.size() < MetadataVoterCount(image_.NodesInUse())) {
      if (!late_.empty() || HasNewcomer()) return "the next voter is still catching up";
      if (WaitsForTheDead()) return "the next voter is dead; start it, or remove it";
    }
    const auto living =
        static_cast<size_t>(std::count_if(voters_.begin(), voters_.end(), [&](const ReplicaId& id) { return Lives(id.node); }));
    return 2 * living > voters_.size() ? "" : "the new voters would have no live majority; start the dead ones, or remove them";
  }

  raft::MembershipChange Plan() {
    if (Obstacle().empty()) {
      for (const ReplicaId& id : voters_) {
        if (!Holds(configuration_.voters, id)) change_.promote.push_back(id);
      }
      for (const ReplicaId& id : configuration_.voters) {
        if (Holds(voters_, id)) continue;
        (image_.FindNode(id.node) == nullptr ? change_.remove : change_.demote).push_back(id);
      }
    }
    for (const ReplicaId& id : configuration_.learners) {
      if (image_.FindNode(id.node) == nullptr) change_.remove.push_back(id);
    }
    for (const Node* node : image_.LivingNodes()) {
      const std::vector<ReplicaId> members = configuration_.Replicas();
      const bool member = std::any_of(members.begin(), members.end(), [&](const ReplicaId& id) { return id.node == node->id; });
      if (!member) change_.add_learners.push_back({node->id, 0});
    }
    return change_;
  }

 private:
  static bool Holds(const std::vector<ReplicaId>& ids, ReplicaId id) { return std::find(ids.begin(), ids.end(), id) != ids.end(); }
  bool InUse(NodeId id) const {
    const Node* node = image_.FindNode(id);
    return node != nullptr && node->mode != NodeMode::kDecommissioning;
  }
  bool Lives(NodeId id) const {
    const Node* node = image_.FindNode(id);
    return node != nullptr && node->alive;
  }

  size_t Crowd(NodeId node) const { return Crowding(image_, voters_, node); }
  // In the emptiest rack; of several the lowest id.
  std::optional<ReplicaId> BestCandidate() const {
    const auto best = std::min_element(candidates_.begin(), candidates_.end(), [&](const ReplicaId& a, const ReplicaId& b) {
      return std::tuple(Crowd(a.node), a.node) < std::tuple(Crowd(b.node), b.node);
    });
    return best == candidates_.end() ? std::nullopt : std::optional(*best);
  }

  void FillSeats() {
    const size_t seats = MetadataVoterCount(image_.NodesInUse());
    while (voters_.size() < seats) {
      const std::optional<ReplicaId> candidate = BestCandidate();
      if (!candidate) break;
      std::erase(candidates_, *candidate);
      voters_.push_back(*candidate);
    }
    // One more than before that makes their number even adds no safety: it waits for another one.
    if (voters_.size() > configuration_.voters.size() && voters_.size() % 2 == 0) voters_.pop_back();
  }

  // Fewer voters are safer, if the loss of one machine or rack then no longer costs the majority. `neighbours_in` counts those of a
  // crowding.
  void Vacate(size_t (*neighbours_in)(size_t crowding)) {
    std::vector<ReplicaId> fewer = voters_;
    const auto neighbours = [&](const ReplicaId& voter) { return neighbours_in(Crowding(image_, fewer, voter.node)); };
    const auto rank = [&](const ReplicaId& voter) {
      return std::tuple(neighbours(voter), !Holds(configuration_.voters, voter), !Lives(voter.node), voter.node);
    };
    while (fewer.size() >= 3) {
      const auto first_to_go = std::ranges::max_element(fewer, {}, rank);
      if (2 * (neighbours(*first_to_go) + 1) < fewer.size()) {
        voters_ = fewer;
        return;
      }
      fewer.erase(first_to_go);
    }
  }

  // One seat at a time, from the fullest rack, when the other one stays emptier even so. The dead keep
  // theirs.
  void SpreadOverRacks() {
    const std::optional<ReplicaId> candidate = BestCandidate();
    std::optional<ReplicaId> fullest;
    for (const ReplicaId& voter : voters_) {
      if (Lives(voter.node) && (!fullest || Crowd(voter.node) >= Crowd(fullest->node))) fullest = voter;
    }
    if (!candidate || !fullest || Crowd(fullest->node) <= Crowd(candidate->node)) return;
    std::replace(voters_.begin(), voters_.end(), *fullest, *candidate);
  }

  // A living node in use that does not even learn yet.
  bool HasNewcomer() const {
    const std::vector<ReplicaId> members = configuration_.Replicas();
    const std::vector<const Node*> living = image_.LivingNodes();
    return std::any_of(living.begin(), living.end(), [&](const Node* node) {
      return InUse(node->id) && std::none_of(members.begin(), members.end(), [&](const ReplicaId& id) { return id.node == node->id; });
    });
  }
  // Two voters are lost with either of them: rather than that, a seat waits for a dead node that may return. Who knows that it does not
  // removes it.
  bool WaitsForTheDead() const {
    if (voters_.size() != 2 || configuration_.voters.size() < 3) return false;
    bool found = false;
    image_.nodes.ForEach([&](NodeId node, const Shared<Node>&) {
      found |=
          InUse(node) && !Lives(node) && std::none_of(voters_.begin(), voters_.end(), [&](const ReplicaId& id) { return id.node == node; });
    });
    return found;
  }

  const Image& image_;
  const raft::Configuration& configuration_;
  std::vector<ReplicaId> voters_;      // as they should be
  std::vector<ReplicaId> candidates_;  // learners that may vote
  std::vector<ReplicaId> late_;        // learners that come along, and may vote once they have caught up
  raft::MembershipChange change_;
};

}  // namespace

void LearnerWatch::Look(const std::vector<MetadataLearner>& learners, raft::Tick now) {
  std::map<NodeId, Row> before = std::exchange(late_, {});
  sight_ = {};
  for (const MetadataLearner& learner : learners) {
    if (learner.caught_up) {
      sight_.caught_up.insert(learner.node);
      continue;
    }
    const auto known = before.find(learner.node);
    const bool moved = known == before.end() || known->second.match != learner.match;
    const Row row = moved ? Row{.match = learner.match, .moved_at = now} : known->second;
    late_.emplace(learner.node, row);
    if (now >= row.moved_at + kStuckTicks) sight_.stuck.insert(learner.node);
  }
}

raft::MembershipChange PlanVoters(const Image& image, const raft::Configuration& configuration, const LearnerSight& learners) {
  if (configuration.joint() || configuration.empty()) return {};
  return Seats(image, configuration, learners).Plan();
}

std::string VoterChangeObstacle(const Image& image, const raft::Configuration& configuration, const LearnerSight& learners) {
  if (configuration.joint()) return "a change of the voters is not committed yet";
  return configuration.empty() ? "" : Seats(image, configuration, learners).Obstacle();
}

}  // namespace flotilla::metadata
