#include "client/cli/queue_options.h"

#include <optional>
#include <utility>

#include "client/text/text.h"

namespace flotilla::cli {
namespace {

// Exact, and as ParseDuration reads it: "90s", "5m".
std::string ExactDurationText(int64_t ms) {
  if (ms == 0) return "";
  for (const auto& [unit, size] : {std::pair{"d", 86'400'000}, {"h", 3'600'000}, {"m", 60'000}, {"s", 1000}}) {
    if (ms % size == 0) return std::to_string(ms / size) + unit;
  }
  return std::to_string(ms) + "ms";
}

client::StartAt QueueStartOf(const std::string& text) {
  if (text == "start") return client::StartAt::Earliest();
  if (text == "end") return client::StartAt::Latest();
  const std::optional<int64_t> last = text.starts_with('-') ? ParseWholeNumber(text.substr(1)) : std::nullopt;
  if (!last) RejectCommandLine("--from is '" + Excerpt(text) + "'; use start, end, or -N for the last N offsets of each partition");
  return client::StartAt::Last(*last);
}

client::StartAt QueueStartTimeOf(const std::string& text) {
  const std::optional<int64_t> time = ParseTime(text, SystemClock().WallMillis());
  if (!time || *time < 0) RejectCommandLine("--from-time: " + WrongTime(text));
  return client::StartAt::Time(*time);
}

}  // namespace

client::Result<v1::GetQueueResponse> GetQueue(Session& session, const std::string& queue) {
  v1::GetQueueRequest request;
  request.set_queue(queue);
  v1::GetQueueResponse response;
  if (client::Error error = session.Call(request, &response); !error.ok()) return error;
  return response;
}

bool CoversQueueTopic(const std::string& text, const v1::QueueTopic& topic) {
  return text.ends_with('*') ? topic.topic().starts_with(text.substr(0, text.size() - 1)) : topic.topic() == text;
}

Option AddDurationOption(Command command, const std::string& name, Duration& value, const std::string& help) {
  const auto store = [name, &value](const std::string& text) {
    const std::optional<Duration> parsed = ParseDuration(text);
    if (!parsed || *parsed <= Duration::zero()) {
      RejectCommandLine(name + " is '" + Excerpt(text) + "'; use a duration above 0, such as 500ms, 10s or 2m");
    }
    value = *parsed;
  };
  return command.AddRawOption(name, store, help).ValueName("TIME");
}

void AddQueueSourceOptions(Command command, std::vector<std::string>& topics, client::StartAt& start) {
  command.AddOption("--topics", topics, "Topic names, or prefixes followed by *, comma-separated")
      .CommaSeparated()
      .RepeatableWithOneArgument()
      .ValueName("LIST")
      .Required();
  const auto store_from = [&start](const std::string& text) { start = QueueStartOf(text); };
  const auto store_time = [&start](const std::string& text) { start = QueueStartTimeOf(text); };
  command
      .AddRawOption("--from", store_from,
                    "Where the queue starts in topics that are new to it: start, end, or -N for the last N offsets; default: start")
      .ValueName("TEXT");
  command
      .AddRawOption("--from-time", store_time,
                    "Start at a timestamp: 2026-01-31T12:00:00Z, Unix milliseconds, or -10m; default: use --from")
      .ValueName("TEXT")
      .Excludes("--from");
}

void AddQueueSettingOptions(Command command, client::QueueSettings& settings, bool altering) {
  const auto help = [altering](const std::string& about, const char* initial) {
    return about + "; default: " + (altering ? "unchanged" : initial);
  };
  command
      .AddChoice("--order", settings.order,
                 {{.name = "none", .value = static_cast<int>(client::QueueOrder::kNone)},
                  {.name = "key", .value = static_cast<int>(client::QueueOrder::kKey)}},
                 help("Order of jobs: none, or key for one job of a key at a time", "none"))
      .ValueName("ORDER");
  command.AddOption("--deliveries-max", settings.deliveries_max, help("Failed attempts until a job becomes a dead letter", "5"))
      .InRange(1, 10'000);
  AddDurationOption(command, "--retry-delay", settings.retry_delay, help("Delay before the first retry; it doubles with each one", "1s"));
  AddDurationOption(command, "--retry-delay-max", settings.retry_delay_max, help("Longest delay before a retry", "5m"));
  command.AddOption("--dead-letter-topic", settings.dead_letter_topic, help("Topic for dead letters", "QUEUE.dead")).ValueName("TOPIC");
  command.AddOption("--in-flight-max", settings.in_flight_max, help("Most jobs in flight, of all workers together", "1000000"))
      .InRange(1, 1'000'000);
}

std::string QueueOrderText(v1::QueueOrder order) {
  switch (order) {
    case v1::QUEUE_ORDER_NONE: return "none";
    case v1::QUEUE_ORDER_KEY: return "key";
    default: return "";
  }
}

std::vector<QueueSettingText> QueueSettingTexts(const v1::QueueSettings& settings) {
  const auto number = [](int32_t value) { return value == 0 ? "" : std::to_string(value); };
  return {{.name = "order", .value = QueueOrderText(settings.order())},
          {.name = "deliveries-max", .value = number(settings.deliveries_max())},
          {.name = "retry-delay", .value = ExactDurationText(settings.retry_delay_ms())},
          {.name = "retry-delay-max", .value = ExactDurationText(settings.retry_delay_ms_max())},
          {.name = "dead-letter-topic", .value = settings.dead_letter_topic()},
          {.name = "in-flight-max", .value = number(settings.in_flight_max())}};
}

}  // namespace flotilla::cli
