// What a GET of /topics/T/records asks for. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "client/cpp/record_cursor.h"
#include "client/gateway/http/message.h"
#include "client/gateway/http/records/cursor.h"
#include "client/gateway/http/records/field_filter.h"
#include "client/gateway/http/records/record_parameters.h"
#include "client/gateway/http/records/text_search.h"
#include "client/schemas/record_codec.h"

namespace flotilla::gateway::web {

struct RecordFilter {
  bool matches_all() const { return search.empty() && !key && where.empty(); }
  bool Matches(const client::RecordCursor& record, const cli::DecodedRecord& decoded) const;

  // Empty: no search.
  TextSearch search;
  bool in_key = true;
  bool in_value = true;
  bool in_headers = true;
  std::optional<std::string> key;
  std::vector<FieldFilter> where;
};

struct RecordFormat {
  size_t truncate_bytes = SIZE_MAX;
  schemas::DecodeOptions decoding;
};
// truncate, decode, integer_key and integer_headers.
RecordFormat ParseRecordFormat(Parameters& parameters);

struct ReadQuery {
  enum class Start : uint8_t { kEarliest, kLatest, kTime, kOffset, kCursor };

  std::string topic;
  bool is_stream = false;
  bool newest_first = false;
  Start start = Start::kEarliest;
  int64_t start_time_ms = 0;
  int64_t start_offset = 0;
  Cursor start_cursor;
  std::optional<int64_t> end_time_ms;
  // Empty: all.
  std::set<int32_t> partitions;
  int64_t limit = 0;
  RecordFormat format;
  RecordFilter filter;
};

// INVALID_ARGUMENT.
client::Result<ReadQuery> ParseReadQuery(const std::string& topic, const Request& request, const Target& target, int64_t now_ms);

}  // namespace flotilla::gateway::web
