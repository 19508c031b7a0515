// The methods of the API, and the traits that their protos declare (MethodTraits in errors.proto). Any thread.
#pragma once

#include <string>
#include <string_view>

namespace google::protobuf {
class Message;
class MethodDescriptor;
}  // namespace google::protobuf

namespace flotilla {

using ApiMethod = google::protobuf::MethodDescriptor;

// `path` is "/flotilla.v1.GroupService/Poll". Null: the package flotilla.v1 has no such method.
const ApiMethod* FindApiMethod(std::string_view path);
// Poll for a v1::PollRequest. Null: no method takes this message.
const ApiMethod* ApiMethodOf(const google::protobuf::Message& request);
std::string PathOf(const ApiMethod& method);
// Of the method that takes this request.
template <typename Request>
const std::string& PathOf() {
  static const std::string* const kPath = new std::string(PathOf(*ApiMethodOf(Request::default_instance())));
  return *kPath;
}

bool NeedsNoCredentials(const ApiMethod& method);
// Whether the call certainly changes nothing: the method only reads, or the request has `validate_only`.
bool IsReadOnly(const ApiMethod& method, const google::protobuf::Message& request);
// Whether the call may be retried when its outcome is unknown. Fields are found by name, so `request` may be a raw twin (raw.proto).
bool IsIdempotent(const ApiMethod& method, const google::protobuf::Message& request);
// Whether that holds for every request.
bool IsAlwaysIdempotent(const ApiMethod& method);

}  // namespace flotilla
