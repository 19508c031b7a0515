#pragma once

#include "raft/core/progress.h"

namespace flotilla::raft {

// As Raft's scripts and the simulator's traces write it.
inline const char* ProgressStateName(ProgressState state) {
  switch (state) {
    case ProgressState::kProbe: return "probe";
    case ProgressState::kReplicate: return "replicate";
    case ProgressState::kSnapshot: return "snapshot";
  }
  return "?";
}

}  // namespace flotilla::raft
