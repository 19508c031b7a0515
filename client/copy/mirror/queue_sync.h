// Copies the states of queues. They are read and applied together with a snapshot of OffsetSync, and so have its guarantee: no job is done
// at the sink before the sink has the job's outputs and its dead letter.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "client/copy/mirror/offset_sync.h"
#include "client/copy/queue_state.h"
#include "client/copy/source.h"

namespace flotilla::copy {

struct QueueImportResult {
  std::vector<std::string> active_queues = {};  // skipped, because they have workers at the sink
  std::vector<std::string> warnings = {};       // as SelectedQueue::warnings; also of unchanged queues
  Error error = {};                             // of the first other queue that failed
};

class QueueSync {
 public:
  using Import = std::function<Error(const v1::QueueState& state)>;

  explicit QueueSync(TopicScope scope = {}) : scope_(std::move(scope)) {}

  bool has_states() const { return !states_.empty(); }
  // `positions` has all copied topics, and was read after `states`.
  void TakeSnapshot(QueueStates states, CopyPositions positions);
  // Imports the states that have changed, or whose jobs differ from those that the sink holds. Call it once OffsetSync has reached the same
  // positions. Topics that are not copied any more are left out.
  QueueImportResult ImportSnapshot(const CopyPositions& positions, const QueueStates& held, const Import& import_state);

 private:
  // Covers the state, and the incarnations of the copies that it refers to.
  size_t FingerprintOf(const v1::QueueState& state) const;

  const TopicScope scope_;
  QueueStates states_;
  CopyPositions positions_;
  std::map<std::string, size_t> imported_;  // fingerprints, by queue
};

}  // namespace flotilla::copy
