#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "client/cli/admin_text.h"
#include "client/cli/commands.h"
#include "client/cli/exit_codes.h"
#include "client/cli/group_text.h"
#include "client/cli/pages.h"
#include "client/cli/security_calls.h"
#include "client/cli/session.h"
#include "client/cli/table.h"
#include "client/cli/transaction_text.h"
#include "client/text/text.h"
#include "flotilla/v1/group.pb.h"
#include "flotilla/v1/transaction.pb.h"

namespace flotilla::cli {
namespace {

struct GroupOptions {
  std::string group;
  std::string prefix;
  std::string topic;
  bool force = false;
  bool dry_run = false;
  bool lag = false;
};

// The cells LAG, BEHIND and TOPICS. "+" marks a sum that lacks some partitions.
std::vector<std::string> GroupLagCells(const v1::GroupSummary& group) {
  if (!group.has_lag()) return {"unknown", "", JoinText(group.topics())};
  const v1::GroupLagSummary& lag = group.lag();
  return {std::to_string(lag.lag_records()) + (lag.partitions_unknown() == 0 ? "" : "+"), lag.lag_ms() == 0 ? "" : SpanText(lag.lag_ms()),
          JoinText(group.topics())};
}

int ListGroups(Session& session, const GroupOptions& options) {
  v1::ListGroupsRequest request;
  request.set_name_prefix(options.prefix);
  request.set_with_lag(options.lag);
  v1::ListGroupsResponse response;
  if (client::Error error = CallAllPages(session, request, &response); !error.ok()) return session.Fail(error);
  if (session.json()) return session.PrintJson(response), kExitOk;
  std::vector<std::string> header = {"GROUP", "MEMBERS", "PARTITIONS", "TYPE", "STATE", "PROTOCOL-TYPE"};
  if (options.lag) header.insert(header.end(), {"LAG", "BEHIND", "TOPICS"});
  Table table(std::move(header));
  for (const v1::GroupSummary& group : response.groups()) {
    std::vector<std::string> row = {NameText(group.group()),     std::to_string(group.members()), std::to_string(group.partitions()),
                                    GroupTypeText(group.type()), GroupStateText(group.state()),   NameText(group.protocol_type())};
    if (options.lag) std::ranges::move(GroupLagCells(group), std::back_inserter(row));
    table.Add(std::move(row));
  }
  table.Print(session.out());
  return kExitOk;
}

const std::string& NameOf(const v1::GroupMember& member) { return member.instance().empty() ? member.member() : member.instance(); }

template <typename Row>
std::string GroupPartitionText(const Row& row) {
  return TopicText(row.topic()) + "/" + std::to_string(row.partition());
}

void PrintMembers(Session& session, const v1::GetGroupResponse& group) {
  std::vector<std::string> header = {"MEMBER", "ADDRESS", "PARTITIONS", "BUSY", "SESSION", "TOPICS", "RACK"};
  const auto has_client_id = [](const v1::GroupMember& member) { return !member.client_id().empty(); };
  if (std::any_of(group.members().begin(), group.members().end(), has_client_id)) header.emplace_back("CLIENT");
  Table table(std::move(header));
  for (const v1::GroupMember& member : group.members()) {
    std::string topics;
    for (const std::string& topic : member.topics()) topics += (topics.empty() ? "" : ",") + topic;
    if (!member.topic_regex().empty()) topics += (topics.empty() ? "/" : ",/") + NameText(member.topic_regex()) + "/";
    const int64_t busy_ms = member.busy_since_ms() == 0 ? 0 : SystemClock().WallMillis() - member.busy_since_ms();
    table.Add({NameOf(member), member.address(), std::to_string(member.partitions()), busy_ms <= 0 ? "" : SpanText(busy_ms),
               SpanText(member.session_left_ms()), topics, member.rack(), NameText(member.client_id())});
  }
  table.Print(session.out());
}

// Reports the record at the committed offset if it is known to block the partition.
void ReportBlockingRecord(Session& session, const std::string& group, const v1::GroupPartition& partition) {
  std::string why;
  if (partition.not_receivable_bytes() != 0) {
    why = "has " + std::to_string(partition.not_receivable_bytes()) + " bytes, more than its member can receive";
  } else if (partition.lost_deliveries() > 1) {  // any member that dies causes one lost delivery
    why = "was delivered to " + std::to_string(partition.lost_deliveries()) + " members that failed before committing it";
  } else {
    return;
  }
  session.Say(GroupPartitionText(partition) + ": the record at offset " + std::to_string(partition.offset()) + " " + why +
              "; to inspect and skip it: flotilla group skip " + NameText(group) + " " + GroupPartitionText(partition));
}

// "transaction 4096 (transactional id shop), open for 3m00s". Only the number if the transaction cannot be described.
std::string PendingTransactionText(Session& session, int64_t id) {
  v1::GetTransactionRequest request;
  request.set_transaction_id(id);
  v1::GetTransactionResponse response;
  const client::Error error = session.Call(request, &response, {.timeout = std::chrono::seconds(2)});
  if (!error.ok()) return "transaction " + std::to_string(id);
  const v1::TransactionDescription& found = response.transaction();
  v1::OpenTransaction open;
  open.set_transaction_id(id);
  open.set_transactional_id(found.transactional_id());
  open.set_user(found.user());
  return TransactionAndOwnerText(open) + ", open for " + SpanText(std::max<int64_t>(0, SystemClock().WallMillis() - found.start_time_ms()));
}

// `described` caches PendingTransactionText, because one transaction usually has pending offsets for many partitions.
void ReportTransactions(Session& session, const v1::GroupPartition& partition, std::map<int64_t, std::string>& described) {
  if (partition.has_oldest_open_transaction()) {
    session.Say(GroupPartitionText(partition) + ": " + HeldBackText(partition.oldest_open_transaction(), SystemClock().WallMillis()));
  }
  if (partition.has_pending_offset()) {
    std::string& transaction = described[partition.pending_transaction_id()];
    if (transaction.empty()) transaction = PendingTransactionText(session, partition.pending_transaction_id());
    session.Say(GroupPartitionText(partition) + ": pending offset " + std::to_string(partition.pending_offset()) + " of " + transaction);
  }
}

// A single word, so that the columns can be split at spaces.
std::string LagText(const v1::GroupPartition& partition) {
  if (partition.has_lag_records()) return std::to_string(partition.lag_records());
  return partition.lag_error().reason() == v1::ERROR_REASON_NO_LEADER ? "no-leader" : "unknown";
}

// Prints one line per reason, not per partition.
void ReportUnknownLag(Session& session, const v1::GetGroupResponse& group) {
  std::map<v1::ErrorReason, std::vector<const v1::GroupPartition*>> by_reason;
  for (const v1::GroupPartition& partition : group.partitions()) {
    if (!partition.has_lag_records()) by_reason[partition.lag_error().reason()].push_back(&partition);
  }
  for (const auto& [reason, partitions] : by_reason) {
    const v1::GroupPartition& first = *partitions.front();
    std::string text = "the lag of " + GroupPartitionText(first);
    if (partitions.size() > 1) text += " and " + std::to_string(partitions.size() - 1) + " more partitions";
    text += " is unknown: ";
    // Older nodes give no reason.
    text += first.has_lag_error() ? first.lag_error().message() : "no leader answered";
    if (reason == v1::ERROR_REASON_NO_LEADER) text += "; see flotilla cluster health";
    session.Say(text);
  }
}

void PrintPartitions(Session& session, const v1::GetGroupResponse& group) {
  std::map<std::string, std::string> names;
  for (const v1::GroupMember& member : group.members()) names[member.member()] = NameOf(member);
  Table table({"PARTITION", "OFFSET", "LAG", "BEHIND", "MEMBER", "STANDSTILL"});
  for (const v1::GroupPartition& partition : group.partitions()) {
    table.Add({GroupPartitionText(partition), partition.has_offset() ? std::to_string(partition.offset()) : "", LagText(partition),
               partition.has_lag_ms() ? SpanText(partition.lag_ms()) : "", names[partition.member()],
               partition.standstill_ms() == 0 ? "" : SpanText(partition.standstill_ms())});
  }
  table.Print(session.out());
  ReportUnknownLag(session, group);
  std::map<int64_t, std::string> described;
  for (const v1::GroupPartition& partition : group.partitions()) {
    ReportBlockingRecord(session, group.group(), partition);
    ReportTransactions(session, partition, described);
  }
}

std::string ClassicGroupText(const v1::GetGroupResponse& group) {
  std::string text = "classic group, state " + GroupStateText(group.state()) + ", generation " + std::to_string(group.generation()) +
                     ", protocol type " + NameText(group.protocol_type());
  if (!group.protocol().empty()) text += ", protocol " + NameText(group.protocol());
  for (const v1::GroupMember& member : group.members()) {
    if (member.member() == group.leader()) text += ", leader " + NameOf(member);
  }
  return text;
}

void PrintDescription(Session& session, const v1::GetGroupResponse& group) {
  const bool classic = group.type() == v1::GROUP_TYPE_CLASSIC;
  // Groups such as Kafka Connect's share no partitions.
  const bool with_partitions = !classic || !group.partitions().empty();
  if (classic) session.Say(ClassicGroupText(group));
  if (group.members().empty()) {
    session.Say("the group has no members");
  } else {
    PrintMembers(session, group);
    if (with_partitions) session.out() << "\n";
  }
  if (with_partitions) PrintPartitions(session, group);
  if (group.last_change().empty()) return;
  std::string text = "last rebalance at " + TimeText(group.last_change_time_ms()) + ": " + group.last_change();
  if (group.partitions_changing_hands() != 0) {
    text += "; partitions still being reassigned: " + std::to_string(group.partitions_changing_hands());
  } else if (group.has_last_change_took_ms()) {
    text += "; that took " + SpanText(group.last_change_took_ms());
  }
  session.Say(text);
}

void PrintLag(Session& session, const v1::GetGroupResponse& group) {
  PrintPartitions(session, group);
  session.Say(TotalLagText(group, TopicsMayBeHidden(session)));
}

int ShowGroup(Session& session, const GroupOptions& options, void (*print)(Session&, const v1::GetGroupResponse&)) {
  v1::GetGroupRequest request;
  request.set_group(options.group);
  request.set_with_lag(true);
  v1::GetGroupResponse group;
  if (client::Error error = session.Call(request, &group); !error.ok()) return session.Fail(error);
  if (session.json()) return session.PrintJson(group), kExitOk;
  print(session, group);
  return kExitOk;
}

int DescribeGroup(Session& session, const GroupOptions& options) { return ShowGroup(session, options, PrintDescription); }
int ShowLag(Session& session, const GroupOptions& options) { return ShowGroup(session, options, PrintLag); }

int DeleteOffsets(Session& session, const GroupOptions& options) {
  const std::string what = "deletes the committed offsets of group " + options.group + " in " + options.topic;
  if (!options.dry_run && !session.Confirm(what, options.group)) return kExitUsage;
  v1::DeleteOffsetsRequest request;
  request.set_group(options.group);
  request.set_validate_only(options.dry_run);
  if (const auto partition = ParsePartition(options.topic)) {
    *request.mutable_topic() = partition->topic();
    request.add_partitions(partition->partition());
  } else {
    request.mutable_topic()->set_name(options.topic);
  }
  v1::DeleteOffsetsResponse response;
  if (client::Error error = session.Call(request, &response); !error.ok()) return session.Fail(error);
  if (session.json()) return session.PrintJson(response), kExitOk;
  if (response.offsets().empty()) return session.Say("group " + options.group + " has no committed offset in " + options.topic), kExitOk;
  Table table({"PARTITION", "OFFSET"});
  for (const v1::GroupOffset& committed : response.offsets())
    table.Add({GroupPartitionText(committed), std::to_string(committed.offset())});
  table.Print(session.out());
  session.Say(options.dry_run ? "nothing was changed" : "these committed offsets were deleted");
  return kExitOk;
}

int DeleteGroup(Session& session, const GroupOptions& options) {
  if (!session.Confirm("deletes group " + options.group + " with its committed offsets in all topics", options.group)) return kExitUsage;
  v1::DeleteGroupRequest request;
  request.set_group(options.group);
  request.set_force(options.force);
  v1::DeleteGroupResponse response;
  if (client::Error error = session.Call(request, &response); !error.ok()) return session.Fail(error);
  if (session.json()) return session.PrintJson(response), kExitOk;
  session.Say("deleted " + options.group);
  return kExitOk;
}

}  // namespace

void AddGroupCommands(Command app, Session& session) {
  const Command group = app.AddCommand("group", "Inspect and manage consumer groups").RequireSubcommand();
  const auto add = [&](const char* verb, const char* about, int (*run)(Session&, const GroupOptions&)) {
    auto options = std::make_shared<GroupOptions>();
    const Command command = group.AddCommand(verb, about);
    command.OnParsed([&session, options, run] { session.action = [&session, options, run] { return run(session, *options); }; });
    return std::pair<Command, GroupOptions&>(command, *options);
  };
  const auto take_name = [](Command command, GroupOptions& options) {
    command.AddOption("GROUP", options.group, "Consumer group name").Required();
  };
  {
    auto [command, options] = add("list", "List consumer groups", ListGroups);
    command.AddOption("--prefix", options.prefix, "Only names with this prefix; default: all");
    command.AddFlag("--lag", options.lag, "Show each group's lag as of some seconds ago, and its topics");
  }
  {
    auto [command, options] = add("describe", "Show a group's members, assignments, committed offsets and lag", DescribeGroup);
    take_name(command, options);
  }
  {
    auto [command, options] = add("lag", "Show a group's lag, in records and in time", ShowLag);
    take_name(command, options);
  }
  AddGroupResetCommand(group, session);
  AddGroupSkipCommand(group, session);
  {
    auto [command, options] = add("delete", "Delete a group and its committed offsets", DeleteGroup);
    take_name(command, options);
    command.AddFlag("--force", options.force, "Delete the group even if it has active members");
  }
  {
    auto [command, options] =
        add("delete-offsets", "Delete a group's committed offsets for a topic that it no longer consumes", DeleteOffsets);
    take_name(command, options);
    command.AddOption("TOPIC,--topic", options.topic, "TOPIC or TOPIC/PARTITION").Required();
    command.AddFlag("--dry-run", options.dry_run, "Show the offsets that would be deleted, and change nothing");
  }
}

}  // namespace flotilla::cli
