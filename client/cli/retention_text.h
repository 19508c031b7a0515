// Parses and prints retention in human-readable form: 7d, 10GiB, forever.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "client/cli/command_line.h"
#include "client/cpp/error.h"

namespace flotilla::cli {

struct RetentionOptions {
  std::string time;   // empty: not given
  std::string bytes;  // of each partition
  bool any() const { return !time.empty() || !bytes.empty(); }
};
void AddRetentionOptions(Command command, RetentionOptions* options);
// Appends the options as settings: "retention_ms=604800000". `prefix` is "topic." for the cluster's defaults.
client::Error PutRetention(const RetentionOptions& options, std::string_view prefix, std::vector<std::string>* settings);

// The value of a setting as the broker takes it: "7d" of one in milliseconds and "2MiB" of one in bytes become numbers. A
// number without a unit has the setting's own unit. Everything else stays as it is, for the broker to check.
std::string PlainValue(std::string_view setting, const std::string& text);
// The value with its human-readable form: "604800000 (7d00h)".
std::string ReadableValue(std::string_view setting, const std::string& value);

}  // namespace flotilla::cli
