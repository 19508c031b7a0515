// The methods of the gRPC API, from its descriptors, and what the gateway needs to know about them. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace google::protobuf {
class Message;
class MethodDescriptor;
}  // namespace google::protobuf

namespace flotilla::gateway::web {

using ApiMethod = google::protobuf::MethodDescriptor;

// Every method of the package flotilla.v1.
const std::vector<const ApiMethod*>& ApiMethods();
// `service` is "flotilla.v1.GroupService". Null: there is no such method.
const ApiMethod* FindApiMethod(std::string_view service, std::string_view method);
// "/flotilla.v1.GroupService/Poll".
std::string PathOf(const ApiMethod& method);

// False for streaming methods, and for those with which a gateway authenticates its clients.
bool IsServed(const ApiMethod& method);
// True if the call certainly changes nothing. A method whose name is not known to read counts as a change.
bool IsReadOnly(const ApiMethod& method, const google::protobuf::Message& request);
// True if the call may be repeated when its outcome is unknown.
bool IsIdempotent(const ApiMethod& method, const google::protobuf::Message& request);

// The JSON of the Connect protocol, with the fields that have their default value.
std::string ProtoJson(const google::protobuf::Message& message);

}  // namespace flotilla::gateway::web
