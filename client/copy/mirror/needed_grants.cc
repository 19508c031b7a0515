#include "client/copy/mirror/needed_grants.h"

#include "client/copy/mirror/site.h"

namespace flotilla::copy {
namespace {

v1::Grant NeededGrant(v1::Action action, v1::ResourceKind kind, const std::string& name) {
  v1::Grant grant;
  grant.set_action(action);
  grant.set_kind(kind);
  grant.set_name(name);
  return grant;
}

void AddGrantsToImport(const v1::QueueState& queue, std::vector<v1::Grant>* grants) {
  grants->push_back(NeededGrant(v1::ACTION_ALTER, v1::RESOURCE_KIND_QUEUE, queue.queue()));
  for (const std::string& entry : queue.subscription()) {
    if (!entry.ends_with('*')) continue;
    grants->emplace_back(NeededGrant(v1::ACTION_READ, v1::RESOURCE_KIND_TOPIC, entry.substr(0, entry.size() - 1))).set_prefix(true);
  }
  const std::string& dead_letters = queue.settings().dead_letter_topic();
  if (!dead_letters.empty()) grants->push_back(NeededGrant(v1::ACTION_WRITE, v1::RESOURCE_KIND_TOPIC, dead_letters));
}

}  // namespace

void AddGrantsToSetMode(const std::string& topic, std::vector<v1::Grant>* grants) {
  for (const v1::Action action : {v1::ACTION_ALTER, v1::ACTION_WRITE})
    grants->push_back(NeededGrant(action, v1::RESOURCE_KIND_TOPIC, topic));
}

std::vector<v1::Grant> GrantsAtSource(const std::vector<TopicPair>& pairs) {
  std::vector<v1::Grant> grants;
  for (const TopicPair& pair : pairs) {
    AddGrantsToSetMode(pair.source.key.name, &grants);
    grants.push_back(NeededGrant(v1::ACTION_READ, v1::RESOURCE_KIND_TOPIC, pair.source.key.name));
  }
  return grants;
}

std::vector<v1::Grant> GrantsAtSink(const std::vector<TopicPair>& pairs, const GroupOffsets& groups,
                                    const std::vector<SelectedQueue>& queues) {
  std::vector<v1::Grant> grants = GrantsAtSource(pairs);
  for (const TopicPair& pair : pairs) {
    for (const v1::Action action : {v1::ACTION_READ, v1::ACTION_WRITE}) {
      grants.push_back(NeededGrant(action, v1::RESOURCE_KIND_PATH, ReportKey(*pair.sink)));
    }
  }
  for (const auto& [group, offsets] : groups) grants.push_back(NeededGrant(v1::ACTION_READ, v1::RESOURCE_KIND_GROUP, group));
  for (const SelectedQueue& queue : queues) AddGrantsToImport(queue.state, &grants);
  return grants;
}

}  // namespace flotilla::copy
