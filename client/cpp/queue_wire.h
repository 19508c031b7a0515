// Converts between the types of queue.h and the messages of QueueService.
#pragma once

#include <string>
#include <string_view>

#include "client/cpp/queue.h"
#include "flotilla/v1/queue.pb.h"

namespace flotilla::client {

// Its views point into `job`.
Job JobOf(const v1::Job& job);
// "orders/3 at offset 17"
std::string JobName(const Job& job);

// Always valid: the delay is capped, and the error is cut and made UTF-8.
v1::Outcome OutcomeMessage(const std::string& receipt, const JobOutcome& outcome);
v1::QueueSettings SettingsMessage(const QueueSettings& settings);

}  // namespace flotilla::client
