// A change of the coordinator's state that commits together with the records of a transaction. Executor only.
#pragma once

#include <optional>

#include "flotilla/v1/transaction.pb.h"
#include "server/broker/coordinators/coordinator.h"

namespace flotilla::broker {

// The coordinator is ready in all calls, and has not dropped its state since the first.
class CommitEffect {
 public:
  virtual ~CommitEffect() = default;

  // Runs before the appends, and again at the decision. Returns the response if the change is committed already or outdated. Nothing: it
  // may be committed now.
  virtual Result<std::optional<v1::CommitResponse>> Check(Coordinator& coordinator) = 0;
  // Runs inside WriteAtomically, in the task in which Check returned nothing. `committed` says where the records are.
  virtual void Apply(Coordinator& coordinator, const v1::CommitResponse& committed) = 0;
};

}  // namespace flotilla::broker
