// Sends one CallBoard call to all other nodes, with the node's own identity. Executor only.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "server/broker/service/member_context.h"

namespace flotilla::broker {

// `then` gets the serialized responses of the live nodes that responded within a second. It may run before this returns.
void CallOtherNodes(const MemberContext& member, std::string_view method, const google::protobuf::MessageLite& request,
                    std::function<void(const std::vector<std::string>&)> then);

// Responds once the other nodes have `version` of the metadata. A node that does not confirm within a second is not waited for.
void RespondWhenSpread(const MemberContext& member, PendingCall call, LogIndex version, const std::string& response);

}  // namespace flotilla::broker
