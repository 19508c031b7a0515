// The methods of the gRPC API, from its descriptors, and what the gateway needs to know about them. Pure.
#pragma once

#include <string>
#include <vector>

#include "proto/methods.h"

namespace flotilla::gateway::web {

// Every method of the package flotilla.v1.
const std::vector<const ApiMethod*>& ApiMethods();

// False for streaming methods, and for those with which a gateway authenticates its clients.
bool IsServed(const ApiMethod& method);

// The JSON of the Connect protocol, with the fields that have their default value.
std::string ProtoJson(const google::protobuf::Message& message);

}  // namespace flotilla::gateway::web
