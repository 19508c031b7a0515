// Protobuf schemas, parsed by libprotobuf: proto2 and proto3.
#pragma once

#include <span>

#include "client/schemas/schema.h"

namespace flotilla::schemas {

client::Result<std::shared_ptr<Schema>> ParseProtobufSchema(std::span<const Document> documents);

// The imports that need a reference, which the well-known ones do not. None if the text does not parse.
std::vector<std::string> ProtobufImports(const std::string& text);

}  // namespace flotilla::schemas
