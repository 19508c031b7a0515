// Checks fencing tokens. Tracks the highest token per lock for each partition that this node leads, and holds appends while the coordinator
// verifies a new token.
//
// This state is not replicated. A leader starts each term without tokens and accepts only responses to requests of that term. A coordinator
// never confirms a token after it has granted a larger one. So a smaller token is never appended after a larger one, even across leader
// changes. Executor only.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "server/broker/fence.h"
#include "storage/base/ids.h"
#include "storage/base/status.h"

namespace flotilla::broker {

class FenceGate {
 public:
  // Returns the term in which this node leads the partition, or nullopt if it is not the leader.
  using TermOf = std::function<std::optional<Term>(GroupId)>;
  // Queries the coordinator and calls back once: OK, LOCK_FENCED, or the error that prevented the check.
  using Ask = std::function<void(const Fence&, std::function<void(const Status&)>)>;
  // To be called at the moment of the append: OK, LOCK_FENCED, or NO_LEADER to have it sent again. Empty: there is no fence.
  using Check = std::function<Status()>;

  // Appends with the same producer or the same chain keep their order. 0: none.
  struct Sender {
    uint64_t producer_id = 0;
    uint64_t chain = 0;
    auto operator<=>(const Sender&) const = default;
  };

  explicit FenceGate(TermOf term_of) : term_of_(std::move(term_of)) {}
  // Call before the first Admit.
  void AskWith(Ask ask) { ask_ = std::move(ask); }

  // True if no append is waiting. An append without a fence may then bypass the gate.
  bool idle() const { return waiting_ == 0; }
  // Calls `go` exactly once: immediately if the token is known and the sender has no waiting append.
  void Admit(GroupId group, const std::optional<Fence>& fence, const Sender& sender, std::function<void(Check)> go);
  // Call when the replica closes.
  void Forget(GroupId group);

 private:
  struct Highest {
    int64_t token = 0;
    uint64_t used_at = 0;
  };
  struct Waiting {
    std::optional<Fence> fence;
    Sender sender;
    std::function<void(Check)> go;
    std::optional<Status> verdict;  // nullopt until the coordinator has responded
  };
  struct Gate {
    std::optional<Term> term;
    std::map<std::string, Highest> highest;
    std::set<Fence> asked;
    std::list<Waiting> waiting;
  };

  // Returns the group's gate, after dropping the tokens of earlier terms.
  Gate& GateOf(GroupId group);
  void OnResponse(GroupId group, std::optional<Term> term, const Fence& fence, const Status& verdict);
  void Learn(Gate& gate, const Fence& fence);
  void Pass(GroupId group, const Waiting& append);
  Status CheckToken(GroupId group, const Fence& fence);

  const TermOf term_of_;
  Ask ask_;
  std::map<GroupId, Gate> gates_;
  size_t waiting_ = 0;
  uint64_t uses_ = 0;
};

}  // namespace flotilla::broker
