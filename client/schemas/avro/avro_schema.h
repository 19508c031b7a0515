// Avro schemas, as in the specification 1.12.
#pragma once

#include <span>

#include "client/schemas/schema.h"

namespace flotilla::schemas {

client::Result<std::shared_ptr<Schema>> ParseAvroSchema(std::span<const Document> documents);

}  // namespace flotilla::schemas
