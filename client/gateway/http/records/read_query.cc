#include "client/gateway/http/records/read_query.h"

#include <algorithm>

#include "client/gateway/http/records/record_limits.h"
#include "client/gateway/http/records/record_parameters.h"
#include "client/text/text.h"

namespace flotilla::gateway::web {
namespace {

RecordFilter ParseRecordFilter(const Target& target, Parameters& parameters) {
  RecordFilter filter;
  filter.search = TextSearch(parameters.Text("search").value_or(""));
  if (const auto key = parameters.Text("key")) filter.key = std::string(*key);
  for (const Field& field : target.parameters) {
    if (field.name != "where") continue;
    if (const std::optional<FieldFilter> parsed = FieldFilter::Parse(field.value)) filter.where.push_back(*parsed);
    else parameters.Fail("where is '" + cli::Excerpt(field.value) + "'; write a field, one of = != < <= > >=, and a value");
  }
  if (filter.where.size() > kFieldFiltersMax) parameters.Fail("where is given more than " + std::to_string(kFieldFiltersMax) + " times");
  const std::optional<std::string_view> parts = parameters.Text("in");
  if (!parts) return filter;
  filter.in_key = filter.in_value = filter.in_headers = false;
  for (const std::string_view part : SplitAtCommas(*parts)) {
    if (part == "key") filter.in_key = true;
    else if (part == "value") filter.in_value = true;
    else if (part == "headers") filter.in_headers = true;
    else parameters.Fail("in has '" + cli::Excerpt(part) + "'; use key, value or headers, separated by commas");
  }
  return filter;
}

std::set<int32_t> ParsePartitionList(Parameters& parameters) {
  std::set<int32_t> partitions;
  const std::optional<std::string_view> list = parameters.Text("partition");
  if (!list) return partitions;
  for (const std::string_view item : SplitAtCommas(*list)) {
    if (const auto number = ParseDecimal(item, INT32_MAX)) partitions.insert(static_cast<int32_t>(*number));
    else parameters.Fail("partition is '" + cli::Excerpt(*list) + "'; use a number from 0, or a list such as 0,2");
  }
  return partitions;
}

void ParseStartPosition(Parameters& parameters, std::string_view last_event_id, int64_t now_ms, ReadQuery& query) {
  const std::optional<std::string_view> from = parameters.Text("from");
  const std::optional<int64_t> offset = parameters.Number("offset", 0, INT64_MAX);
  std::optional<std::string_view> cursor = parameters.Text("cursor");
  if ((from && offset) || (cursor && (from || offset))) parameters.Fail("use only one of from, offset and cursor");
  if (!last_event_id.empty()) cursor = last_event_id;

  if (cursor) {
    client::Result<Cursor> parsed = ParseCursor(*cursor);
    if (parsed.ok()) query.start_cursor = *std::move(parsed);
    else parameters.Fail(std::string(parsed.error().message()));
    query.start = ReadQuery::Start::kCursor;
  } else if (offset) {
    query.start = ReadQuery::Start::kOffset;
    query.start_offset = *offset;
  } else if (from && from != "earliest" && from != "latest") {
    query.start = ReadQuery::Start::kTime;
    query.start_time_ms = parameters.Time("from", now_ms).value_or(0);
  } else {
    const bool latest = from ? from == "latest" : query.newest_first || query.is_stream;
    query.start = latest ? ReadQuery::Start::kLatest : ReadQuery::Start::kEarliest;
  }
}

}  // namespace

bool RecordFilter::Matches(const client::RecordCursor& record, const cli::DecodedRecord& decoded) const {
  const std::string_view shown_key = decoded.key.json.empty() ? record.key().value_or("") : decoded.key.json;
  const std::string_view shown_value = decoded.value.json.empty() ? record.value().value_or("") : decoded.value.json;
  if (key && record.key() != std::string_view(*key) && (decoded.key.json.empty() || (shown_key != *key && shown_key != JsonString(*key))))
    return false;
  if (!std::ranges::all_of(where, [shown_value](const FieldFilter& one) { return one.Matches(shown_value); })) return false;
  if (search.empty()) return true;
  if (in_key && search.Matches(shown_key)) return true;
  if (in_value && search.Matches(shown_value)) return true;
  if (!in_headers || record.headers_count() == 0) return false;
  const std::vector<client::HeaderView> headers = record.Headers();
  return std::any_of(headers.begin(), headers.end(),
                     [this](const client::HeaderView& header) { return search.Matches(header.key) || search.Matches(header.value); });
}

RecordFormat ParseRecordFormat(Parameters& parameters) {
  RecordFormat format{.truncate_bytes = parameters.TruncateBytes()};
  format.decoding.uses_registry = parameters.Flag("decode") || parameters.Text("where");
  format.decoding.readable = parameters.Flag("readable");
  format.decoding.integer_key = parameters.Flag("integer_key");
  if (const auto names = parameters.Text("integer_headers")) {
    for (const std::string_view name : SplitAtCommas(*names)) format.decoding.integer_headers.emplace_back(name);
    if (format.decoding.integer_headers.size() > kIntegerHeadersMax) parameters.Fail("integer_headers has too many names");
  }
  return format;
}

client::Result<ReadQuery> ParseReadQuery(const std::string& topic, const Request& request, const Target& target, int64_t now_ms) {
  Parameters parameters(target, {"order", "from", "offset", "cursor", "partition", "limit", "search", "in", "where", "until", "key",
                                 "truncate", "decode", "readable", "integer_key", "integer_headers"});
  ReadQuery query;
  query.topic = topic;
  const std::string accept = cli::LowerCase(std::string(FindField(request.headers, "accept").value_or("")));
  query.is_stream = accept.contains("text/event-stream");
  query.newest_first = parameters.Choice("order", {"oldest", "newest"}) == "newest";
  if (query.is_stream && query.newest_first) parameters.Fail("an event stream is always oldest first; leave out order=newest");
  const std::string_view last_event_id = query.is_stream ? FindField(request.headers, "last-event-id").value_or("") : "";
  ParseStartPosition(parameters, last_event_id, now_ms, query);
  query.partitions = ParsePartitionList(parameters);
  query.limit = parameters.Number("limit", 1, kPageRecordsMax).value_or(query.is_stream ? INT64_MAX : kPageRecordsDefault);
  query.end_time_ms = parameters.Time("until", now_ms);
  if (query.is_stream && query.end_time_ms) parameters.Fail("an event stream has no end; leave out until");
  query.format = ParseRecordFormat(parameters);
  query.filter = ParseRecordFilter(target, parameters);
  if (!parameters.error().ok()) return parameters.error();
  return query;
}

}  // namespace flotilla::gateway::web
