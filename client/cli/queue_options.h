// What the `queue` commands share: their options, and queues as text.
#pragma once

#include <string>
#include <vector>

#include "client/cli/command_line.h"
#include "client/cli/session.h"
#include "client/cpp/queue.h"
#include "flotilla/v1/queue.pb.h"

namespace flotilla::cli {

client::Result<v1::GetQueueResponse> GetQueue(Session& session, const std::string& queue);

// `text` is a name, or a prefix followed by "*".
bool CoversQueueTopic(const std::string& text, const v1::QueueTopic& topic);

// A duration above zero. `value` keeps its default if the option is not given.
Option AddDurationOption(Command command, const std::string& name, Duration& value, const std::string& help);
// --topics, --from and --from-time.
void AddQueueSourceOptions(Command command, std::vector<std::string>& topics, client::StartAt& start);
// An option for each setting. With `altering`, help shows "unchanged" as the default.
void AddQueueSettingOptions(Command command, client::QueueSettings& settings, bool altering);

std::string QueueOrderText(v1::QueueOrder order);

// A setting as the command line has it.
struct QueueSettingText {
  std::string name;   // "deliveries-max"
  std::string value;  // empty: it is not set
};
// All settings, always in the same order.
std::vector<QueueSettingText> QueueSettingTexts(const v1::QueueSettings& settings);

}  // namespace flotilla::cli
