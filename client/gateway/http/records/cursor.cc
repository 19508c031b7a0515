#include "client/gateway/http/records/cursor.h"

#include "client/gateway/http/errors.h"
#include "client/gateway/http/records/record_parameters.h"
#include "client/text/text.h"

namespace flotilla::gateway::web {

std::string CursorText(const Cursor& cursor) {
  std::string text;
  for (const auto& [partition, offset] : cursor) {
    if (!text.empty()) text += ',';
    text.append(std::to_string(partition)).append(":").append(std::to_string(offset));
  }
  return text;
}

client::Result<Cursor> ParseCursor(std::string_view text) {
  Cursor cursor;
  for (const std::string_view item : SplitAtCommas(text)) {
    const size_t colon = item.find(':');
    const std::optional<int64_t> partition = ParseDecimal(item.substr(0, colon), INT32_MAX);
    const std::optional<int64_t> offset = colon == std::string_view::npos ? std::nullopt : ParseDecimal(item.substr(colon + 1), INT64_MAX);
    if (!partition || !offset || !cursor.emplace(static_cast<int32_t>(*partition), *offset).second) {
      return BadRequest("'" + cli::Excerpt(text) +
                        "' is not a cursor; a cursor has PARTITION:OFFSET once for each partition, as in 0:17,1:4");
    }
  }
  return cursor;
}

}  // namespace flotilla::gateway::web
