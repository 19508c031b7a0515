#include "server/broker/routing/authorizer.h"

#include "flotilla/v1/security.pb.h"
#include "server/security/gate.h"
#include "server/security/identity.h"
#include "server/security/limits.h"
#include "server/security/rules.h"

namespace flotilla::broker {

Status Authorizer::CheckCall(std::string_view principal, std::string_view method, const google::protobuf::Message& request) const {
  const metadata::Image& image = *metadata_.image();
  if (!Enforces(principal)) return {};
  const security::Rule* rule = security::FindRule(method);
  // A method without a rule is an internal step of a call that was already authorized.
  if (rule == nullptr || (principal == security::kNode && rule->Has(security::kForNodes))) return {};
  FLOTILLA_ASSIGN_OR_RETURN(const std::set<security::Need> needs, security::NeedsOf(image, *rule, request));
  for (const security::Need& need : needs) FLOTILLA_RETURN_IF_ERROR(gate_.Final(security::Permit(image, principal, need)));
  return {};
}

Status Authorizer::CheckTopic(std::string_view principal, security::Action action, const Uuid& topic) const {
  const metadata::Image& image = *metadata_.image();
  if (!Enforces(principal)) return {};
  const metadata::Topic* found = image.FindTopic(topic);
  // Clients can address only the default namespace. The node accesses system topics on their behalf.
  if (found == nullptr || found->topic_namespace != metadata::kDefaultNamespace) return {};
  return gate_.Final(security::Permit(image, principal, {.action = action, .kind = security::Kind::kTopic, .name = found->name}));
}

Status Authorizer::Check(std::string_view principal, const security::Need& need) const {
  return Enforces(principal) ? gate_.Final(security::Permit(*metadata_.image(), principal, need)) : Status();
}

bool Authorizer::Enforces(std::string_view principal) const {
  return !principal.empty() && security::ModeOf(*metadata_.image()) == security::Mode::kOn;
}

std::shared_ptr<Usage> Authorizer::Use(const Caller& caller, const Uuid& topic) {
  if (caller.principal.empty() || !security::InUse(*metadata_.image())) return nullptr;
  KeyView key(topic, security::UserOf(caller.principal), caller.group, security::HostOf(caller.address));
  auto at = usage_.find(key);
  if (at == usage_.end()) {
    if (usage_.size() >= security::limits::kUsageRowsMax) key = {topic, security::kOthers, "", ""};
    at = usage_.try_emplace(Key(key), std::make_shared<Usage>()).first;
  }
  at->second->last_time_ms = clock_.WallMillis();
  return at->second;
}

std::vector<v1::TopicUsage> Authorizer::UsageOf(const Uuid& topic) const {
  std::vector<v1::TopicUsage> rows;
  for (auto at = usage_.lower_bound(Key(topic, "", "", "")); at != usage_.end() && std::get<0>(at->first) == topic; ++at) {
    const auto& [id, user, group, host] = at->first;
    v1::TopicUsage& row = rows.emplace_back();
    row.set_user(user);
    row.set_group(group);
    row.set_address(host);
    row.set_read_size_bytes(static_cast<int64_t>(at->second->read_bytes));
    row.set_written_size_bytes(static_cast<int64_t>(at->second->written_bytes));
    row.set_last_time_ms(at->second->last_time_ms);
  }
  return rows;
}

std::map<Uuid, std::vector<v1::TopicUsage>> Authorizer::TakeUsage() {
  std::map<Uuid, std::vector<v1::TopicUsage>> topics;
  for (const auto& [key, usage] : usage_) {
    const Uuid& topic = std::get<0>(key);
    if (!topics.contains(topic)) topics[topic] = UsageOf(topic);
    *usage = {.last_time_ms = usage->last_time_ms};
  }
  std::erase_if(usage_, [](const auto& row) { return row.second.use_count() == 1; });
  return topics;
}

}  // namespace flotilla::broker
