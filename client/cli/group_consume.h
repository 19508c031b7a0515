// `consume --group`: prints records as a member of a group.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "client/cli/session.h"
#include "client/cpp/consumer.h"
#include "client/cpp/record_cursor.h"

namespace flotilla::cli {

struct GroupConsumeOptions {
  std::string group;
  std::string topic;
  std::string rack;
  client::StartAt start;          // where a group begins that has no place yet
  std::optional<uint64_t> count;  // end after so many
  bool until_end = false;         // end when nothing is left for this member
  std::function<void(std::string_view topic, int32_t partition, const client::RecordCursor& record)> print;
};

// What was printed is committed; the member leaves the group at the end. Returns the exit code.
int ConsumeInGroup(Session& session, const GroupConsumeOptions& options);

}  // namespace flotilla::cli
