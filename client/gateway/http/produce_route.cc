#include "client/gateway/http/produce_route.h"

#include <algorithm>
#include <array>
#include <istream>
#include <utility>

#include "client/gateway/http/charset.h"
#include "client/gateway/http/errors.h"
#include "client/gateway/http/produce_plan.h"
#include "client/gateway/http/record_limits.h"
#include "client/gateway/http/record_parameters.h"
#include "client/gateway/http/record_support.h"
#include "client/text/encoding.h"
#include "client/text/text.h"
#include "client/text/text_input.h"

namespace flotilla::gateway::web {
namespace {

// Parsing yields to other connections after so many bytes.
constexpr size_t kParseStepBytes = size_t{32} << 10;
// What a line takes in the plan and in the response, besides its own bytes.
constexpr size_t kLineOverheadBytes = 128;
// JSON lines have no registered media type. With a name that is missing here, a whole file is stored as one record.
constexpr auto kJsonLinesMediaTypes =
    std::to_array<std::string_view>({"application/x-ndjson", "application/ndjson", "application/jsonl", "application/x-jsonl",
                                     "application/jsonlines", "application/x-jsonlines"});

struct ProduceQuery {
  enum class Body : uint8_t { kOneValue, kRecordLines, kValueLines };

  Body body = Body::kOneValue;
  // Of lines. One value is stored byte for byte.
  Charset charset = Charset::kUtf8;
  bool tombstone = false;
  // The record without its value, or the defaults of each line.
  cli::OwnedRecord fields;
};

void ParseOneRecordParameters(Parameters& parameters, const Context& context, int64_t now_ms, ProduceQuery& query) {
  query.fields.timestamp_ms = parameters.Time("timestamp", now_ms);
  query.tombstone = parameters.Flag("tombstone");
  if (query.tombstone && !context.request.body.empty()) parameters.Fail("a tombstone has no value; send an empty body");
  for (const Field& field : context.target.parameters) {
    if (field.name != "header") continue;
    const size_t colon = field.value.find(':');
    if (colon == std::string::npos) parameters.Fail("header is '" + cli::Excerpt(field.value) + "'; use header=NAME:VALUE");
    else query.fields.headers.emplace_back(field.value.substr(0, colon), field.value.substr(colon + 1));
  }
}

client::Result<ProduceQuery> ParseProduceQuery(const Context& context, int64_t now_ms) {
  const std::string media_type = MediaTypeOf(context.request);
  const bool has_lines = std::ranges::find(kJsonLinesMediaTypes, media_type) != kJsonLinesMediaTypes.end();
  Parameters parameters = has_lines ? Parameters(context.target, {"key", "partition", "format"})
                                    : Parameters(context.target, {"key", "partition", "timestamp", "header", "tombstone"});
  ProduceQuery query;
  if (const auto key = parameters.Text("key")) query.fields.key = std::string(*key);
  query.fields.partition = parameters.Partition();
  if (has_lines) {
    const bool values = parameters.Choice("format", {"records", "values"}) == "values";
    query.body = values ? ProduceQuery::Body::kValueLines : ProduceQuery::Body::kRecordLines;
    const std::string problem = cli::CompressionProblem(context.request.body.view());
    if (!problem.empty()) return BadRequest("the body is " + problem);
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Charset charset, CharsetOf(context.request));
    query.charset = charset;
  } else if (parameters.Text("format")) {
    return BadRequest("format applies to JSON lines; add the header Content-Type: application/x-ndjson");
  } else {
    ParseOneRecordParameters(parameters, context, now_ms, query);
  }
  if (!parameters.error().ok()) return parameters.error();
  return query;
}

// Reads bytes without copying them first. Nothing writes through the pointers.
class ViewStreamBuffer final : public std::streambuf {
 public:
  explicit ViewStreamBuffer(std::string_view bytes) {
    char* const begin = const_cast<char*>(bytes.data());
    setg(begin, begin, begin + bytes.size());
  }
};

std::string AdviceForLine(std::string_view line, std::string_view message) {
  if (message.starts_with("unknown field")) return "; to store each line as a value, add format=values";
  if (message.starts_with("invalid JSON") && line.find("}{") != std::string_view::npos) {
    return "; each object needs its own line, and curl -d drops line breaks: use --data-binary";
  }
  return "";
}

client::Result<cli::OwnedRecord> RecordOfLine(std::string_view line, const ProduceQuery& query) {
  if (query.body == ProduceQuery::Body::kValueLines) {
    cli::OwnedRecord record = query.fields;
    record.value = line;
    return record;
  }
  client::Result<cli::OwnedRecord> record = cli::ParseRecordJson(line);
  if (!record.ok()) {
    const std::string_view message = record.error().message();
    return BadRequest(std::string(message) + AdviceForLine(line, message));
  }
  if (!record->key) record->key = query.fields.key;
  if (!record->partition) record->partition = query.fields.partition;
  return record;
}

class ProduceHandler {
 public:
  ProduceHandler(const Services& services, Context& context, ProduceQuery query, std::shared_ptr<ProduceQueue> queue)
      : services_(services), context_(context), query_(std::move(query)), queue_(std::move(queue)) {}

  Task<client::Error> Run() {
    const client::Error refusal = co_await ReserveMemory();
    if (!refusal.ok()) co_return refusal;
    deadline_ = services_.loop.Now() + services_.settings.request_timeout;
    client::Error error = co_await PlanAndSend();
    if (error.reason() == client::reasons::kPartitionNotFound && plan_->NothingWasAppended()) {
      // The topic may have grown, or have been recreated, since its metadata was cached.
      queue_->InvalidateMetadata();
      const client::Error second_error = co_await PlanAndSend();
      error = second_error;
    }
    context_.caller.Note(error);
    if (!error.ok() && !(was_sent_ && has_lines())) co_return error;
    if (!error.ok() && context_.caller.NeedsNewLogin() && plan_->NothingWasAppended()) co_return error;  // the router retries
    Response response = has_lines() ? plan_->LinesResponse() : plan_->SingleRecordResponse();
    plan_.reset();
    const Task<client::Error> send = SendReserved(services_, context_, std::move(response), std::move(reservation_));
    co_return co_await send;
  }

 private:
  bool has_lines() const { return query_.body != ProduceQuery::Body::kOneValue; }

  // Short lines and a long default key take many times the size of the body.
  Task<client::Error> ReserveMemory() {
    if (!has_lines()) co_return client::Error();
    const std::string_view body = context_.request.body.view();
    const size_t lines = std::min(static_cast<size_t>(std::count(body.begin(), body.end(), '\n')) + 1, kProduceRecordsMax);
    const size_t key_bytes = query_.fields.key ? lines * query_.fields.key->size() : 0;
    if (key_bytes > services_.settings.body_bytes_max) {
      co_return TooLarge("the key, repeated for every line,", "http.max_body_size", services_.settings.body_bytes_max);
    }
    // Text in another charset is held twice: converted, and in the plan.
    const size_t converted_bytes = std::min(body.size() * kCharsetGrowthMax, services_.settings.body_bytes_max);
    const size_t text_bytes = query_.charset == Charset::kUtf8 ? body.size() : 2 * converted_bytes;
    const size_t bytes = text_bytes + key_bytes + lines * kLineOverheadBytes;
    const Task<client::Result<MemoryBudget::Reservation>> reserve = ReserveResponseMemory(services_, bytes, context_.caller.stop);
    client::Result<MemoryBudget::Reservation> reservation = co_await reserve;
    if (!reservation.ok()) co_return reservation.error();
    reservation_ = *std::move(reservation);
    co_return client::Error();
  }

  Task<client::Error> PlanAndSend() {
    was_sent_ = false;
    const Task<client::Result<TopicPointer>> describe = queue_->Metadata(context_.caller.stop, deadline_);
    const client::Result<TopicPointer> topic = co_await describe;
    if (!topic.ok()) co_return topic.error();
    const bool may_be_keyless = !query_.fields.key && !query_.fields.partition;
    plan_.emplace(*topic, may_be_keyless ? queue_->NextKeylessPartition(**topic) : 0);
    const Task<client::Error> plan = has_lines() ? PlanLines() : PlanOneRecord();
    const client::Error error = co_await plan;
    if (!error.ok()) co_return error;

    was_sent_ = true;
    std::vector<ProducePlan::Partition>& partitions = plan_->partitions();
    const Task<void> all = ForEachConcurrently(partitions.size(), kCallItemsMax, [&](size_t i) { return SendInOrder(partitions[i]); });
    co_await all;
    co_return plan_->FirstError(has_lines());
  }

  Task<client::Error> PlanOneRecord() {
    cli::OwnedRecord record = query_.fields;
    if (!query_.tombstone) record.value = context_.request.body.view();
    co_return plan_->Add(std::move(record), 1);
  }

  Task<client::Error> PlanLines() {
    const client::Result<Bytes> text = ConvertToUtf8(context_.request.body, query_.charset, services_.settings.body_bytes_max);
    if (!text.ok()) co_return text.error();
    ViewStreamBuffer buffer(text->view());
    std::istream stream(&buffer);
    cli::TextInput input({.in = stream}, {.json = true});
    for (size_t step_bytes = 0;;) {
      const client::Result<std::optional<std::string_view>> next = input.Next();
      if (!next.ok()) co_return BadRequest(std::string(next.error().message()));
      if (!*next) break;
      const std::string_view line = **next;
      if (line.find_first_not_of(" \t\r") != std::string_view::npos) {
        client::Result<cli::OwnedRecord> record = RecordOfLine(line, query_);
        if (!record.ok()) co_return record.error().Prefixed(input.Position());
        const client::Error error = plan_->Add(*std::move(record), static_cast<uint32_t>(input.line_number()));
        if (!error.ok()) co_return error.Prefixed(input.Position());
      }
      step_bytes += line.size() + 1;
      if (step_bytes < kParseStepBytes) continue;
      step_bytes = 0;
      co_await Yield(services_.loop);
    }
    if (plan_->partitions().empty())
      co_return BadRequest("the body has no records; send one JSON object per line, with curl --data-binary");
    co_return client::Error();
  }

  // One batch is in flight at a time, and none follows a failed one, so a retry cannot reorder records.
  Task<void> SendInOrder(ProducePlan::Partition& partition) {
    for (ProducePlan::Batch& batch : partition.batches) {
      const Task<client::Result<int64_t>> produce =
          queue_->Produce(partition.number, Bytes(std::move(batch.records)), context_.caller.stop, deadline_);
      client::Result<int64_t> result = co_await produce;
      batch.result = std::move(result);
      if (!batch.result->ok()) break;
    }
  }

  const Services& services_;
  Context& context_;
  const ProduceQuery query_;
  const std::shared_ptr<ProduceQueue> queue_;
  MemoryBudget::Reservation reservation_;
  MonotonicTime deadline_;
  std::optional<ProducePlan> plan_;
  bool was_sent_ = false;
};

}  // namespace

Task<client::Error> ServeProduce(const Services& services, ProduceQueues& queues, Context& context, const std::string& topic) {
  client::Result<ProduceQuery> query = ParseProduceQuery(context, services.loop.clock().WallMillis());
  if (!query.ok()) co_return query.error();
  ProduceHandler handler(services, context, *std::move(query), queues.For(context.caller, topic));
  co_return co_await handler.Run();
}

}  // namespace flotilla::gateway::web
