// A position in a topic: an offset for each partition. Its text is "P:OFFSET,P:OFFSET", ascending by partition. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "client/cpp/error.h"

namespace flotilla::gateway::web {

using Cursor = std::map<int32_t, int64_t>;

std::string CursorText(const Cursor& cursor);
// Accepts any order. INVALID_ARGUMENT.
client::Result<Cursor> ParseCursor(std::string_view text);

}  // namespace flotilla::gateway::web
