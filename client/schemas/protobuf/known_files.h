// The files that Confluent's serializers import without a reference: google/protobuf, google/type and confluent.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace google::protobuf {
class FileDescriptor;
}

namespace flotilla::schemas {

// One of libprotobuf's own, or null.
const google::protobuf::FileDescriptor* FindWellKnownFile(std::string_view name);
// The text of one of the others. It declares only what the wire format needs.
std::optional<std::string> FindCommonFile(std::string_view name);

}  // namespace flotilla::schemas
