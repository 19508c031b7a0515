#include "client/cpp/queue_wire.h"

#include <algorithm>

#include "storage/base/utf8.h"

namespace flotilla::client {
namespace {

constexpr size_t kJobErrorBytesMax = 1024;
constexpr size_t kUtf8CharacterBytesMax = 4;
constexpr Duration kJobDelayMax = std::chrono::hours(30 * 24);

int64_t CeilMillis(Duration duration) { return std::chrono::ceil<std::chrono::milliseconds>(duration).count(); }

// A request with a string that is not UTF-8 does not decode. Each invalid byte becomes "?".
std::string JobErrorText(std::string_view error) {
  std::string text;
  while (!error.empty()) {
    size_t size = 1;
    while (size <= kUtf8CharacterBytesMax && !IsUtf8(error.substr(0, size))) ++size;
    const std::string_view character = size <= kUtf8CharacterBytesMax ? error.substr(0, size) : "?";
    if (text.size() + character.size() > kJobErrorBytesMax) break;
    text += character;
    error.remove_prefix(character.size());
  }
  return text;
}

}  // namespace

Job JobOf(const v1::Job& job) {
  Job view{.topic = job.topic(),
           .partition = job.partition(),
           .offset = job.offset(),
           .timestamp_ms = job.has_timestamp_ms() ? job.timestamp_ms() : job.append_timestamp_ms(),
           .delivery = job.delivery(),
           .attempt = job.attempt(),
           .suspect = job.suspect(),
           .redriven = job.redriven()};
  if (job.has_key()) view.key = job.key();
  if (job.has_value()) view.value = job.value();
  for (const v1::Header& header : job.headers()) {
    view.headers.push_back({.key = header.key(), .value = header.value(), .value_is_null = header.value_is_null()});
  }
  return view;
}

std::string JobName(const Job& job) {
  return std::string(job.topic) + "/" + std::to_string(job.partition) + " at offset " + std::to_string(job.offset);
}

v1::Outcome OutcomeMessage(const std::string& receipt, const JobOutcome& outcome) {
  v1::Outcome message;
  message.set_receipt(receipt);
  message.set_kind(static_cast<v1::OutcomeKind>(outcome.kind));
  message.set_error(JobErrorText(outcome.error));
  if (outcome.delay) message.set_delay_ms(CeilMillis(std::clamp(*outcome.delay, Duration::zero(), kJobDelayMax)));
  return message;
}

v1::QueueSettings SettingsMessage(const QueueSettings& settings) {
  v1::QueueSettings message;
  message.set_order(static_cast<v1::QueueOrder>(settings.order));
  message.set_deliveries_max(settings.deliveries_max);
  message.set_retry_delay_ms(CeilMillis(settings.retry_delay));
  message.set_retry_delay_ms_max(CeilMillis(settings.retry_delay_max));
  message.set_dead_letter_topic(settings.dead_letter_topic);
  message.set_in_flight_max(settings.in_flight_max);
  return message;
}

}  // namespace flotilla::client
