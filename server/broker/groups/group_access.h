// Authorizes what a member's call implies but does not name: the member's subscription, and partitions by topic id.
// Errors are those of Authorizer::Check. Executor only.
#pragma once

#include <string>
#include <vector>

#include "server/broker/coordinators/subscriptions.h"
#include "server/broker/service/member_context.h"
#include "server/coordinator/groups/group.h"

namespace flotilla::broker {

// The principal may join the group with these topics and patterns.
Status AuthorizeSubscription(const MemberContext& member, const std::string& principal, const std::string& group,
                             const std::vector<std::string>& topics);
// The principal may read the topics that the member subscribes to or still holds partitions of. An unknown member passes.
Status AuthorizeHeartbeat(const MemberContext& member, const std::string& principal, const groups::Group& group,
                          const std::string& member_id);
// Removes the offsets that the principal may not commit, and returns why. OK: there are none.
Status RemoveDeniedOffsets(const MemberContext& member, const std::string& principal, groups::PollToken* done);

}  // namespace flotilla::broker
