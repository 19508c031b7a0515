#include "server/broker/groups/group_access.h"

#include <utility>

#include "flotilla/v1/group.pb.h"
#include "proto/methods.h"
#include "server/security/permission.h"

namespace flotilla::broker {

Status AuthorizeSubscription(const MemberContext& member, const std::string& principal, const std::string& group,
                             const std::vector<std::string>& topics) {
  if (!member.authorizer.Enforces(principal)) return {};
  v1::JoinGroupRequest join;
  join.set_group(group);
  join.mutable_topics()->Assign(topics.begin(), topics.end());
  return member.authorizer.CheckCall(principal, PathOf<v1::JoinGroupRequest>(), join);
}

Status AuthorizeHeartbeat(const MemberContext& member, const std::string& principal, const groups::Group& group,
                          const std::string& member_id) {
  const auto found = group.members().find(member_id);
  if (!member.authorizer.Enforces(principal) || found == group.members().end()) return {};
  const auto& topics = found->second.row.topics();
  Status status = AuthorizeSubscription(member, principal, group.name(), {topics.begin(), topics.end()});
  for (const groups::HeldPartition& held : group.HeldBy(member_id)) {
    if (status.ok()) status = AuthorizePartition(member.image(), member.authorizer, principal, held.id);
  }
  if (RefusalOf(status) != Refusal::kPermissionDenied || found->second.principal == principal) return status;
  // GetGroup shows the ids of members whose topics it hides.
  const std::string resource = "all topics of member " + Quoted(member_id) + " of group " + Quoted(group.name());
  const std::string user(security::UserOf(principal));
  return Refuse(Refusal::kPermissionDenied, "user " + Quoted(user) + " may not read " + resource + "; its session is not renewed")
      .With("principal", user)
      .With("action", "read")
      .With("resource", resource)
      .With("resource_kind", "topic");
}

Status RemoveDeniedOffsets(const MemberContext& member, const std::string& principal, groups::PollToken* done) {
  Status denied;
  std::erase_if(done->offsets, [&](const auto& offset) {
    Status status = AuthorizePartition(member.image(), member.authorizer, principal, offset.first);
    if (status.ok()) return false;
    denied = std::move(status);
    return true;
  });
  return denied;
}

}  // namespace flotilla::broker
