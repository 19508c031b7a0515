#include <charconv>
#include <memory>

#include "client/cli/admin_text.h"
#include "client/cli/commands.h"
#include "client/cli/exit_codes.h"
#include "client/cli/group_text.h"
#include "client/cli/health_hints.h"
#include "client/cli/session.h"
#include "client/text/text.h"

namespace flotilla::cli {
namespace {

constexpr int kOffsetsPerCommit = 1000;

struct ResetOptions {
  std::string group;
  std::string topic;
  std::string to;
  std::string to_time;
  std::string to_group;
  bool force = false;
  bool dry_run = false;
};

// The target of the reset, from --to or --to-time.
client::Result<v1::StartPosition> PositionOf(const ResetOptions& options) {
  v1::StartPosition position;
  if (!options.to_time.empty()) {
    const auto time = ParseTime(options.to_time, SystemClock().WallMillis());
    if (!time || *time < 0) return GroupUsage("--to-time: " + WrongTime(options.to_time));
    position.set_timestamp_ms(*time);
    return position;
  }
  if (options.to == "start" || options.to == "earliest") {
    position.set_point(v1::START_POINT_EARLIEST);
  } else if (options.to == "end" || options.to == "latest") {
    position.set_point(v1::START_POINT_LATEST);
  } else {
    int64_t number = 0;
    const char* end = options.to.data() + options.to.size();
    const auto [rest, error] = std::from_chars(options.to.data(), end, number);
    if (options.to.empty()) return GroupUsage("give the target of the reset: --to, --to-time or --to-group");
    if (error != std::errc() || rest != end) {
      return GroupUsage("--to is '" + options.to + "'; use start, end, an offset, or -N for the last N offsets; for a time, --to-time");
    }
    if (options.to.front() == '-') {
      position.set_last_records(-number);
    } else {
      position.set_offset(number);
    }
  }
  return position;
}

v1::ResetOffsetsRequest ResetRequest(const ResetOptions& options) {
  v1::ResetOffsetsRequest request;
  request.set_group(options.group);
  request.set_force(options.force);
  request.set_validate_only(options.dry_run);
  return request;
}

client::Result<v1::ResetOffsetsResponse> ResetTo(Session& session, const ResetOptions& options) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const v1::StartPosition position, PositionOf(options));
  v1::ResetOffsetsRequest request = ResetRequest(options);
  *request.mutable_position() = position;
  if (const auto partition = ParsePartition(options.topic)) {
    *request.mutable_topic() = partition->topic();
    request.add_partitions(partition->partition());
  } else if (!options.topic.empty()) {
    request.mutable_topic()->set_name(options.topic);
  }
  v1::ResetOffsetsResponse response;
  if (client::Error error = session.Call(request, &response); !error.ok()) return error;
  return response;
}

// --- Reset to the committed offsets of another group

std::vector<v1::GroupPartition> CommittedOffsetsIn(const v1::GetGroupResponse& group, const std::string& topic) {
  const auto only = ParsePartition(topic);
  std::vector<v1::GroupPartition> offsets;
  for (const v1::GroupPartition& committed : group.partitions()) {
    const bool meant = only ? committed.topic().name() == only->topic().name() && committed.partition() == only->partition()
                            : topic.empty() || committed.topic().name() == topic;
    if (meant && committed.has_offset()) offsets.push_back(committed);
  }
  return offsets;
}

// Creates the group by committing `offsets`.
client::Result<v1::ResetOffsetsResponse> CreateGroupAt(Session& session, const ResetOptions& options,
                                                       const std::vector<v1::GroupPartition>& offsets) {
  v1::ResetOffsetsResponse changes;
  v1::CommitOffsetsRequest request;
  request.set_group(options.group);
  for (const v1::GroupPartition& committed : offsets) {
    v1::OffsetChange& change = *changes.add_changes();
    *change.mutable_topic() = committed.topic();
    change.set_partition(committed.partition());
    change.set_new_offset(committed.offset());
    v1::GroupOffset& offset = *request.add_offsets();
    *offset.mutable_topic() = committed.topic();
    offset.set_partition(committed.partition());
    offset.set_offset(committed.offset());
    const bool full = request.offsets_size() == kOffsetsPerCommit || changes.changes_size() == static_cast<int>(offsets.size());
    if (!full || options.dry_run) continue;
    v1::CommitOffsetsResponse response;
    if (client::Error error = session.Call(request, &response); !error.ok()) return error;
    request.clear_offsets();
  }
  return changes;
}

client::Result<v1::ResetOffsetsResponse> ResetToGroup(Session& session, const ResetOptions& options) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const v1::GetGroupResponse other, GetGroup(session, options.to_group));
  const std::vector<v1::GroupPartition> offsets = CommittedOffsetsIn(other, options.topic);
  if (offsets.empty()) {
    return GroupUsage("group " + options.to_group + " has no committed offset" + (options.topic.empty() ? "" : " in " + options.topic));
  }
  const client::Result<v1::GetGroupResponse> own = GetGroup(session, options.group);
  if (own.error().reason() == "CONSUMER_GROUP_NOT_FOUND") return CreateGroupAt(session, options, offsets);
  if (!own.ok()) return own.error();
  v1::ResetOffsetsResponse all;
  for (const v1::GroupPartition& committed : offsets) {
    v1::ResetOffsetsRequest request = ResetRequest(options);
    *request.mutable_topic() = committed.topic();
    request.add_partitions(committed.partition());
    request.mutable_position()->set_offset(committed.offset());
    v1::ResetOffsetsResponse response;
    client::Error error = session.Call(request, &response);
    if (error.reason() == "OFFSET_OUT_OF_RANGE") {  // trimmed: the other group also resumes at the log start offset
      request.mutable_position()->set_point(v1::START_POINT_EARLIEST);
      error = session.Call(request, &response);
    }
    if (!error.ok()) {
      return error.Prefixed(std::to_string(all.changes_size()) + " of " + std::to_string(offsets.size()) + " partitions were reset");
    }
    all.MergeFrom(response);
  }
  return all;
}

int ResetGroup(Session& session, const ResetOptions& options) {
  const client::Result<v1::ResetOffsetsResponse> changes =
      options.to_group.empty() ? ResetTo(session, options) : ResetToGroup(session, options);
  if (!changes.ok()) {
    const auto partition = ParsePartition(options.topic);
    return session.Fail(WithLeaderlessPartitions(session, changes.error(), partition ? partition->topic().name() : options.topic));
  }
  if (session.json()) return session.PrintJson(*changes), kExitOk;
  PrintChanges(session, *changes);
  session.Say(options.dry_run ? "nothing was changed" : "the committed offsets were reset");
  return kExitOk;
}

}  // namespace

void AddGroupResetCommand(Command group, Session& session) {
  const Command command = group.AddCommand("reset", "Reset a group's committed offsets");
  auto options = std::make_shared<ResetOptions>();
  command.AddOption("GROUP", options->group, "Consumer group name").Required();
  command.AddOption("--topic", options->topic, "Reset only this TOPIC or TOPIC/PARTITION; default: all topics of the group");
  const Option to = command.AddOption("--to", options->to,
                                      "Reset to earliest (start), latest (end), -N for the last N offsets, or an offset of one partition; "
                                      "default: use --to-time or --to-group");
  const Option time = command.AddOption(
      "--to-time", options->to_time,
      "Reset to a timestamp: 2026-01-31T12:00:00Z, Unix milliseconds, or -10m for ten minutes ago; default: use --to or --to-group");
  const Option other =
      command.AddOption("--to-group", options->to_group,
                        "Copy the committed offsets of this group, creating GROUP if needed; default: use --to or --to-time");
  time.Excludes(to);
  other.Excludes(to).Excludes(time);
  command.AddFlag("--force", options->force, "Reset the offsets even if the group has active members");
  command.AddFlag("--dry-run", options->dry_run, "Show the old and the new offsets, and change nothing");
  command.OnParsed([&session, options] { session.action = [&session, options] { return ResetGroup(session, *options); }; });
}

}  // namespace flotilla::cli
