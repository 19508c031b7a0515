#include "client/gateway/http/records/record_support.h"

#include <utility>

#include "client/gateway/http/errors.h"
#include "client/text/text.h"

namespace flotilla::gateway::web {

Task<client::Result<MemoryBudget::Reservation>> ReserveResponseMemory(const Services& services, size_t bytes, std::stop_token stop) {
  MemoryBudget& budget = services.response_memory;
  const MonotonicTime deadline = services.loop.Now() + services.settings.request_timeout;
  std::optional<MemoryBudget::Reservation> reservation = co_await budget.Reserve(services.loop, bytes, stop, deadline);
  if (reservation) co_return std::move(*reservation);
  if (stop.stop_requested()) co_return CancelledError();
  co_return Overloaded("the memory for responses is in use", "http.response_memory", services.settings.response_memory_bytes);
}

Task<client::Error> SendReserved(const Services& services, Context& context, Response response, MemoryBudget::Reservation reservation) {
  reservation = services.response_memory.Take(response.body.size());
  const Task<bool> send = context.writer.Send(std::move(response));
  co_await send;
  co_return client::Error();
}

Response JsonResponse(std::string json) {
  json += '\n';
  return {.content_type = "application/json", .body = Bytes(std::move(json))};
}

client::Error PartitionNotFound(const v1::TopicMetadata& topic, int32_t partition) {
  return {client::ErrorCode::kNotFound, client::reasons::kPartitionNotFound, client::Retry::kNever,
          "topic \"" + topic.topic().topic().name() + "\" has no partition " + std::to_string(partition) + "; it has 0 to " +
              std::to_string(topic.partitions_size() - 1)};
}

client::Error RequestTimedOut(const Settings& settings, std::string_view what, client::Retry retry) {
  const int64_t timeout_ms = std::chrono::duration_cast<std::chrono::milliseconds>(settings.request_timeout).count();
  return {client::ErrorCode::kDeadlineExceeded, client::reasons::kTimedOut, retry,
          std::string(what) + " within http.request_timeout (" + cli::SpanText(timeout_ms) + ")"};
}

client::Error MalformedResponse(std::string_view method) {
  return {client::ErrorCode::kInternal, client::reasons::kCorruptMessage, client::Retry::kIfIdempotent,
          "the response to " + std::string(method) + " is malformed"};
}

std::string_view TopicSetting(const v1::TopicMetadata& topic, const std::string& name) {
  const auto& config = topic.topic().config();
  const auto found = config.find(name);
  return found == config.end() ? std::string_view() : std::string_view(found->second);
}

}  // namespace flotilla::gateway::web
