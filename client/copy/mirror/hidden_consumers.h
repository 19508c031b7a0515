// Tells a deleted group or queue from one that the mirror's user may no longer describe. The source's lists omit both.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "client/copy/mirror/site.h"

namespace flotilla::copy {

// The groups and queues of one topic.
struct ConsumerNames {
  std::set<std::string> groups = {};
  std::set<std::string> queues = {};
};

// By topic name.
std::map<std::string, ConsumerNames> ConsumersByTopic(const GroupOffsets& offsets, const QueueStates& queues);

// Stores as many names as fit.
void StoreConsumers(const ConsumerNames& names, TopicStatus* report);
// The names that match.
ConsumerNames StoredConsumers(const TopicStatus& report, const std::vector<std::string>& patterns);

// Asks the source for each name of `mirrored` that `listed` lacks. PERMISSION_DENIED: the source refuses one that the sink still has in
// `copy`. After an error, `listed` also has the names that are to be asked for again.
Error FindHiddenConsumers(const Link& link, const TopicKey& copy, const ConsumerNames& mirrored, ConsumerNames* listed);
// The same for all names in a copy's report that match.
Error CheckNoConsumerIsHidden(const Link& link, const v1::Topic& copy, const TopicStatus& report, const std::vector<std::string>& patterns);

}  // namespace flotilla::copy
