// One call of the board at all other nodes, in the node's own name. Executor only.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "server/broker/life/member_context.h"

namespace flotilla::broker {

// `then` gets the serialized responses of the living nodes that answered within a second, perhaps before this returns.
void CallOtherNodes(const MemberContext& member, std::string_view method, const google::protobuf::MessageLite& request,
                    std::function<void(const std::vector<std::string>&)> then);

}  // namespace flotilla::broker
