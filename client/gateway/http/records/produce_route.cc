#include "client/gateway/http/records/produce_route.h"

#include <algorithm>
#include <array>
#include <istream>
#include <utility>

#include "client/gateway/http/charset.h"
#include "client/gateway/http/errors.h"
#include "client/gateway/http/records/produce_plan.h"
#include "client/gateway/http/records/record_limits.h"
#include "client/gateway/http/records/record_parameters.h"
#include "client/gateway/http/records/record_support.h"
#include "client/gateway/schemas/validation.h"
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
  // Of lines, and of JSON to encode. Another value is stored byte for byte.
  Charset charset = Charset::kUtf8;
  bool tombstone = false;
  // The record without its value, or the defaults of each line.
  cli::OwnedRecord fields;
  // An empty subject: that part is not encoded.
  schemas::SchemaName key_schema;
  schemas::SchemaName value_schema;
  std::string key_message;
  std::string message;
};

void ParseSchemaParameters(Parameters& parameters, ProduceQuery& query) {
  query.key_schema = {.subject = std::string(parameters.Text("key_subject").value_or("")), .version = "latest"};
  query.value_schema = {.subject = std::string(parameters.Text("subject").value_or("")),
                        .version = std::string(parameters.Text("schema_version").value_or("latest"))};
  query.key_message = parameters.Text("key_message").value_or("");
  if (!parameters.Text("key_subject") && parameters.Text("key_message")) parameters.Fail("key_message needs key_subject");
  query.message = parameters.Text("message").value_or("");
  if (parameters.Text("subject") == "" || parameters.Text("key_subject") == "") parameters.Fail("a subject is empty");
  if (!parameters.Text("subject") && (parameters.Text("schema_version") || parameters.Text("message"))) {
    parameters.Fail("schema_version and message need subject");
  }
}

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
  Parameters parameters =
      has_lines
          ? Parameters(context.target, {"key", "partition", "format", "subject", "key_subject", "schema_version", "message", "key_message"})
          : Parameters(context.target, {"key", "partition", "timestamp", "header", "tombstone", "subject", "key_subject", "schema_version",
                                        "message", "key_message"});
  ProduceQuery query;
  if (const auto key = parameters.Text("key")) query.fields.key = std::string(*key);
  query.fields.partition = parameters.Partition();
  ParseSchemaParameters(parameters, query);
  if (has_lines) {
    const bool values = parameters.Choice("format", {"records", "values"}) == "values";
    query.body = values ? ProduceQuery::Body::kValueLines : ProduceQuery::Body::kRecordLines;
    const std::string problem = cli::CompressionProblem(context.request.body.view());
    if (!problem.empty()) return BadRequest("the body is " + problem);

  } else if (parameters.Text("format")) {
    return BadRequest("format applies to JSON lines; add the header Content-Type: application/x-ndjson");
  } else {
    ParseOneRecordParameters(parameters, context, now_ms, query);
  }
  if (!parameters.error().ok()) return parameters.error();
  if (has_lines || !query.value_schema.subject.empty()) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(query.charset, CharsetOf(context.request));
  }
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
  if (message.starts_with("invalid JSON") && line.contains("}{")) {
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
  client::Result<cli::OwnedRecord> record =
      cli::ParseRecordJson(line, {.key = !query.key_schema.subject.empty(), .value = !query.value_schema.subject.empty()});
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
    const client::Error no_encoder = co_await FindEncoder();
    if (!no_encoder.ok()) co_return no_encoder;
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
    encoded_bytes_ = 0;
    const Task<client::Result<TopicPointer>> describe = queue_->Metadata(context_.caller.stop, deadline_);
    const client::Result<TopicPointer> topic = co_await describe;
    if (!topic.ok()) co_return topic.error();
    const bool may_be_keyless = !query_.fields.key && !query_.fields.partition;
    plan_.emplace(*topic, may_be_keyless ? queue_->NextKeylessPartition(**topic) : 0);
    const Task<client::Error> plan = has_lines() ? PlanLines() : PlanOneRecord();
    const client::Error error = co_await plan;
    if (!error.ok()) co_return error;
    const client::Error invalid = co_await Validate(**topic);
    if (!invalid.ok()) co_return invalid;

    was_sent_ = true;
    std::vector<ProducePlan::Partition>& partitions = plan_->partitions();
    const Task<void> all = ForEachConcurrently(partitions.size(), kCallItemsMax, [&](size_t i) { return SendInOrder(partitions[i]); });
    co_await all;
    co_return plan_->FirstError(has_lines());
  }

  Task<client::Error> FindEncoder() {
    std::set<schemas::SchemaName> names = {query_.key_schema, query_.value_schema};
    std::erase_if(names, [](const schemas::SchemaName& name) { return name.subject.empty(); });
    if (names.empty()) co_return client::Error();
    for (const schemas::SchemaName& name : names) {
      const client::Error denial = co_await services_.schemas.CheckRight(context_.caller, schemas::Right::kSee, name.subject);
      if (!denial.ok()) co_return denial;
    }
    const std::stop_token stop = context_.caller.stop;
    SchemaSet set = co_await services_.schemas.Resolve(names, SchemaService::Freshness::kCurrent, stop);
    const auto encoder =
        schemas::RecordEncoder::Make(set.found[query_.key_schema], set.found[query_.value_schema], query_.key_message, query_.message);
    if (encoder.ok()) encoder_ = *encoder;
    co_return encoder.error();
  }

  // Encoding runs on a worker. Other steps are short, and are followed by a yield.
  Task<client::Error> RunStep(std::function<client::Error()> step) {
    if (!encoder_) co_return step();
    if (context_.caller.stop.stop_requested()) co_return CancelledError();
    if (services_.loop.Now() >= deadline_)
      co_return RequestTimedOut(services_.settings, "the records were not encoded", client::Retry::kSafe);
    client::Error error;
    const Task<void> job = services_.schemas.workers().Run([&] { error = step(); });
    co_await job;
    co_return error;
  }

  client::Error Add(cli::OwnedRecord record, uint32_t line) {
    if (client::Error error = encoder_ ? encoder_->Encode(record) : client::Error(); !error.ok()) return error;
    // Defaults can make a record far larger than its JSON.
    encoded_bytes_ += encoder_ ? record.key.value_or("").size() + record.value.value_or("").size() : 0;
    if (encoded_bytes_ > services_.settings.body_bytes_max)
      return TooLarge("the encoded records are too large", "http.max_body_size", services_.settings.body_bytes_max);
    return plan_->Add(std::move(record), line);
  }

  Task<client::Error> PlanOneRecord() {
    cli::OwnedRecord record = query_.fields;
    const client::Result<Bytes> body = ConvertToUtf8(context_.request.body, query_.charset, services_.settings.body_bytes_max);
    if (!body.ok()) co_return body.error();
    const bool has_mark = !query_.value_schema.subject.empty() && body->view().starts_with("\xEF\xBB\xBF");
    if (!query_.tombstone) record.value = body->view().substr(has_mark ? 3 : 0);
    const Task<client::Error> add = RunStep([&] { return Add(std::move(record), 1); });
    co_return co_await add;
  }

  Task<client::Error> PlanLines() {
    const client::Result<Bytes> text = ConvertToUtf8(context_.request.body, query_.charset, services_.settings.body_bytes_max);
    if (!text.ok()) co_return text.error();
    ViewStreamBuffer buffer(text->view());
    std::istream stream(&buffer);
    cli::TextInput input({.in = stream}, {.json = true});
    for (bool ended = false; !ended;) {
      const Task<client::Error> step = RunStep([&] { return PlanSomeLines(input, ended); });
      const client::Error error = co_await step;
      if (!error.ok()) co_return error;
      if (!ended) co_await Yield(services_.loop);
    }
    if (plan_->partitions().empty())
      co_return BadRequest("the body has no records; send one JSON object per line, with curl --data-binary");
    co_return client::Error();
  }

  client::Error PlanSomeLines(cli::TextInput& input, bool& ended) {
    for (size_t step_bytes = 0; step_bytes < kParseStepBytes;) {
      const client::Result<std::optional<std::string_view>> next = input.Next();
      if (!next.ok()) return BadRequest(std::string(next.error().message()));
      ended = !*next;
      if (!*next) break;
      const std::string_view line = **next;
      step_bytes += line.size() + 1 + (encoder_ ? encoder_->schema_bytes() / 16 : 0);
      if (line.find_first_not_of(" \t\r") == std::string_view::npos) continue;
      client::Result<cli::OwnedRecord> record = RecordOfLine(line, query_);
      const client::Error error = record.ok() ? Add(*std::move(record), static_cast<uint32_t>(input.line_number())) : record.error();
      if (!error.ok()) return error.Prefixed(input.Position());
    }
    return {};
  }

  Task<client::Error> Validate(const v1::TopicMetadata& topic) {
    if (ValidationOf(topic) == schemas::Validation::kOff) co_return client::Error();
    for (const ProducePlan::Partition& partition : plan_->partitions()) {
      for (const ProducePlan::Batch& batch : partition.batches) {
        const client::BatchView view{.record_count = static_cast<int32_t>(batch.lines.size()), .records = batch.records};
        const ValidationResult result = co_await ValidateBatch(services_.schemas, context_.caller, topic, view);
        if (result.error.ok()) continue;
        const bool names_line = has_lines() && result.blames_record();
        co_return names_line ? result.error.Prefixed("line " + std::to_string(batch.lines[static_cast<size_t>(result.record_index)]))
                             : result.error;
      }
    }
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
  std::optional<schemas::RecordEncoder> encoder_;
  size_t encoded_bytes_ = 0;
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
