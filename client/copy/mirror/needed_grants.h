// The grants that a promotion needs, so that it can check them before it changes anything. Pure.
#pragma once

#include <string>
#include <vector>

#include "client/copy/mirror/decisions.h"
#include "client/copy/queue_state.h"

namespace flotilla::copy {

// A change of the mode includes a barrier, which is a write.
void AddGrantsToSetMode(const std::string& topic, std::vector<v1::Grant>* grants);
std::vector<v1::Grant> GrantsAtSource(const std::vector<TopicPair>& pairs);
std::vector<v1::Grant> GrantsAtSink(const std::vector<TopicPair>& pairs, const GroupOffsets& groups,
                                    const std::vector<SelectedQueue>& queues);

}  // namespace flotilla::copy
