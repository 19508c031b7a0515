#include "client/gateway/http/records/read_ranges.h"

#include <algorithm>
#include <utility>

#include "client/gateway/http/errors.h"
#include "client/gateway/http/records/record_limits.h"
#include "client/gateway/http/records/record_support.h"
#include "flotilla/v1/consume.pb.h"

namespace flotilla::gateway::web {
namespace {

client::Result<std::vector<int32_t>> SelectPartitions(const ReadQuery& query, const v1::TopicMetadata& topic) {
  const int32_t count = topic.partitions_size();
  if (count == 0) return MalformedResponse("GetMetadata");
  if (!query.partitions.empty() && *query.partitions.rbegin() >= count) return PartitionNotFound(topic, *query.partitions.rbegin());
  if (!query.start_cursor.empty() && query.start_cursor.rbegin()->first >= count) {
    return PartitionNotFound(topic, query.start_cursor.rbegin()->first).Prefixed("the cursor");
  }
  std::vector<int32_t> partitions(query.partitions.begin(), query.partitions.end());
  for (int32_t partition = 0; query.partitions.empty() && partition < count; ++partition) partitions.push_back(partition);
  if (client::Error error = CheckReadPartitionCount(partitions.size()); !error.ok()) return error;
  if (query.start == ReadQuery::Start::kOffset && partitions.size() > 1) {
    return BadRequest("an offset belongs to one partition; add partition=N, or use cursor=0:OFFSET,1:OFFSET for several");
  }
  return partitions;
}

v1::ListOffsetsRequest ListOffsetsFor(const ReadQuery& query, const std::vector<int32_t>& partitions, std::optional<int64_t> time_ms) {
  v1::ListOffsetsRequest request;
  for (const int32_t partition : partitions) {
    v1::ListOffsetsItem& item = *request.add_items();
    item.mutable_topic()->set_name(query.topic);
    item.set_partition(partition);
    if (time_ms) item.mutable_position()->set_timestamp_ms(*time_ms);
  }
  return request;
}

// In the order of `partitions`.
Task<client::Result<std::vector<v1::PartitionOffsets>>> ListOffsets(const Services& services, Caller& caller, const ReadQuery& query,
                                                                    const std::vector<int32_t>& partitions,
                                                                    std::optional<int64_t> time_ms) {
  const v1::ListOffsetsRequest request = ListOffsetsFor(query, partitions, time_ms);
  v1::ListOffsetsResponse response;
  CallOptions options;
  options.timeout = services.settings.request_timeout;
  options.address = services.backend.LeaderOf(query.topic, partitions.front());
  const client::Error error = co_await services.backend.Call(caller, request, response, options);
  if (!error.ok()) co_return error;
  if (response.results_size() != request.items_size()) co_return MalformedResponse("ListOffsets");
  std::vector<v1::PartitionOffsets> offsets;
  for (const v1::ListOffsetsResult& result : response.results()) {
    if (result.has_error())
      co_return client::Error::From(result.error()).Prefixed("partition " + std::to_string(partitions[offsets.size()]));
    offsets.push_back(result.offsets());
  }
  co_return std::move(offsets);
}

ReadRange ReadRangeOf(const ReadQuery& query, int32_t partition, const v1::PartitionOffsets& offsets) {
  const int64_t log_start = offsets.log_start_offset();
  const int64_t high_watermark = std::max(log_start, offsets.high_watermark());
  const int64_t stable_end = std::max(log_start, offsets.has_last_stable_offset() ? offsets.last_stable_offset() : high_watermark);
  int64_t start = log_start;
  switch (query.start) {
    case ReadQuery::Start::kEarliest: break;
    case ReadQuery::Start::kLatest: start = stable_end; break;
    case ReadQuery::Start::kTime: start = offsets.offset(); break;
    case ReadQuery::Start::kOffset: start = std::min(query.start_offset, INT64_MAX - 1) + (query.newest_first ? 1 : 0); break;
    case ReadQuery::Start::kCursor:
      if (const auto found = query.start_cursor.find(partition); found != query.start_cursor.end()) start = found->second;
      break;
  }
  if (query.newest_first) return {.partition = partition, .begin = log_start, .end = std::clamp(start, log_start, stable_end)};
  // An offset may be above the last stable offset.
  const int64_t begin = std::clamp(start, log_start, high_watermark);
  return {.partition = partition, .begin = begin, .end = std::max(begin, stable_end)};
}

// Describe and ListOffsets do not need the READ grant. Only a denial is returned: the reads that follow handle other errors.
Task<client::Error> CheckReadGrant(const Services& services, Caller& caller, const ReadQuery& query, int32_t partition) {
  PartitionRead read{.topic = query.topic, .partition = partition, .offsets_only = true};
  const Task<void> fetch = services.backend.Read(caller, std::span(&read, 1), LongPoll());
  co_await fetch;
  co_return read.result.error.code() == client::ErrorCode::kPermissionDenied ? read.result.error : client::Error();
}

}  // namespace

Task<client::Result<ReadRanges>> ResolveReadRanges(const Services& services, Caller& caller, const ReadQuery& query) {
  const Task<client::Result<TopicPointer>> describe = services.backend.Describe(caller, query.topic);
  const client::Result<TopicPointer> topic = co_await describe;
  if (!topic.ok()) co_return topic.error();
  const client::Result<std::vector<int32_t>> partitions = SelectPartitions(query, **topic);
  if (!partitions.ok()) co_return partitions.error();

  const std::optional<int64_t> start_time_ms = query.start == ReadQuery::Start::kTime ? std::optional(query.start_time_ms) : std::nullopt;
  const client::Result<std::vector<v1::PartitionOffsets>> starts =
      co_await ListOffsets(services, caller, query, *partitions, start_time_ms);
  if (!starts.ok()) co_return starts.error();
  ReadRanges resolved;
  resolved.topic_id = (*topic)->topic().topic().topic_id();
  for (size_t i = 0; i < starts->size(); ++i) resolved.ranges.push_back(ReadRangeOf(query, (*partitions)[i], (*starts)[i]));
  if (query.end_time_ms) {
    const client::Result<std::vector<v1::PartitionOffsets>> ends =
        co_await ListOffsets(services, caller, query, *partitions, query.end_time_ms);
    if (!ends.ok()) co_return ends.error();
    for (size_t i = 0; i < ends->size(); ++i) {
      ReadRange& range = resolved.ranges[i];
      range.end = std::clamp((*ends)[i].offset(), range.begin, range.end);
    }
  }
  // A stream sends its status before its first fetch, and an empty page fetches nothing.
  const auto is_empty = [](const ReadRange& range) { return range.begin == range.end; };
  if (query.is_stream || std::all_of(resolved.ranges.begin(), resolved.ranges.end(), is_empty)) {
    const int32_t partition = partitions->front();
    const client::Error denial = co_await CheckReadGrant(services, caller, query, partition);
    if (!denial.ok()) co_return denial;
  }
  co_return std::move(resolved);
}

client::Error CheckReadPartitionCount(size_t partitions) {
  if (partitions <= kReadPartitionsMax) return {};
  return BadRequest("a request reads at most " + std::to_string(kReadPartitionsMax) + " partitions, not " + std::to_string(partitions) +
                    "; choose some with partition=0,1,2");
}

client::Error UnpackRead(PartitionRead& read, const std::string& topic_id, size_t bytes_max) {
  if (read.topic_id != topic_id) {
    return {client::ErrorCode::kNotFound, client::reasons::kTopicNotFound, client::Retry::kNever,
            "topic \"" + std::string(read.topic) + "\" was deleted and created again; start over without a cursor"};
  }
  client::CutBehind(bytes_max, &read.result);
  return client::Unpack(&read.result);
}

}  // namespace flotilla::gateway::web
