// JSON Schema, drafts 4 to 2020-12.
#pragma once

#include <span>

#include "client/schemas/schema.h"

namespace flotilla::schemas {

client::Result<std::shared_ptr<Schema>> ParseJsonSchema(std::span<const Document> documents);

}  // namespace flotilla::schemas
