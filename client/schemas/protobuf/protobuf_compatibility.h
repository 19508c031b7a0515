// Whether one Protobuf schema can read what another wrote. Fields are matched by number, and messages by name. Pure.
#pragma once

#include <vector>

#include "client/schemas/work.h"

namespace google::protobuf {
class FileDescriptor;
}

namespace flotilla::schemas {

std::vector<Problem> CheckProtobufReads(const google::protobuf::FileDescriptor& reader, const google::protobuf::FileDescriptor& writer,
                                        Budget& budget);

}  // namespace flotilla::schemas
