// `consume --group`: prints records as a member of a group.
#pragma once

#include <cstdint>
#include <functional>
#include <iosfwd>
#include <optional>
#include <string>
#include <string_view>

#include "client/cli/session.h"
#include "client/cli/tracked_output.h"
#include "client/cpp/consumer.h"
#include "client/cpp/record_cursor.h"

namespace flotilla::cli {

struct GroupConsumeOptions {
  std::string group;
  std::string topic;
  client::StartAt start;          // in partitions without a committed offset
  std::string start_option;       // the option that chose `start`; empty: it is the default
  std::optional<uint64_t> count;  // exit after this many records
  bool until_end = false;         // exit at the end offsets that the partitions have when they are assigned
  std::function<void(std::ostream& out, std::string_view topic, int32_t partition, const client::RecordCursor& record)> print;
};

// Commits the records that the reader of the output has taken, and leaves the group at the end. Returns the exit code.
int ConsumeInGroup(Session& session, const GroupConsumeOptions& options);

// For clusters whose feature level is below 3. Prints to `output`, and returns why it ended early.
client::Error ConsumeByPolling(Session& session, const GroupConsumeOptions& options, TrackedOutput& output);

// --- For both kinds of members

inline constexpr int32_t kGroupRecordsPerPoll = 1000;
// Bounds the delay until an interrupt is noticed.
inline constexpr Duration kGroupPollEvery = std::chrono::milliseconds(100);

// Writes `output` and waits for its reader, until `done` says so or the command has to end. `done` calls TakeOffsets. False: the reader
// has taken nothing for `timeout`.
bool AwaitReader(Session& session, TrackedOutput& output, Duration timeout, const std::function<bool()>& done);
client::Error ReaderTimedOut();
// After an interrupt or an error: gives a reader that is still there a second to empty the pipe.
void GiveReaderGrace(Session& session, TrackedOutput& output, const std::function<void()>& take_offsets);
// With --until-end, after --timeout without progress.
client::Error EndNotReached(Session& session, const GroupConsumeOptions& options, bool has_partitions);

}  // namespace flotilla::cli
