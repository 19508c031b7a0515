
#include <memory>
#include <optional>

#include "client/cli/admin_text.h"
#include "client/cli/commands.h"
#include "client/cli/exit_codes.h"
#include "client/cli/pages.h"
#include "client/cli/session.h"
#include "client/cli/table.h"
#include "client/text/text.h"
#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/cluster.pb.h"

namespace flotilla::cli {
namespace {

struct ListOptions {
  std::string topic;
  int32_t node = 0;
  bool under_replicated = false;
  bool leaderless = false;
};

int List(Session& session, const ListOptions& options) {
  v1::ListPartitionsRequest request;
  if (!options.topic.empty()) request.mutable_topic()->set_name(options.topic);
  request.set_node_id(options.node);
  if (options.under_replicated) request.set_filter(v1::PARTITION_FILTER_UNDER_REPLICATED);
  if (options.leaderless) request.set_filter(v1::PARTITION_FILTER_LEADERLESS);
  v1::ListPartitionsResponse response;
  if (client::Error error = CallAllPages(session, request, &response); !error.ok()) return session.Fail(error);
  if (session.json()) return session.PrintJson(response), kExitOk;
  Table table({"TOPIC", "PARTITION", "LEADER", "EPOCH", "REPLICAS", "START", "END", "SIZE"});
  for (const v1::PartitionDetails& details : response.partitions()) {
    const v1::Partition& partition = details.partition();
    const bool known = details.leader_answered();
    table.Add({TopicText(details.topic()), std::to_string(partition.partition()),
               partition.leader_node_id() == 0 ? "none" : std::to_string(partition.leader_node_id()),
               std::to_string(partition.leader_epoch()), ReplicasText(partition), known ? std::to_string(details.log_start_offset()) : "",
               known ? std::to_string(details.high_watermark()) : "", known ? ByteText(details.size_bytes()) : ""});
  }
  table.Print(session.out());
  return kExitOk;
}

struct TransferOptions {
  std::string topic;
  std::optional<int32_t> partition;
  int32_t to = 0;
  bool dry_run = false;
};

int Transfer(Session& session, const TransferOptions& options) {
  v1::TransferLeadershipRequest request;
  if (options.partition) {
    request.mutable_partition()->mutable_topic()->set_name(options.topic);
    request.mutable_partition()->set_partition(*options.partition);
  } else if (const std::optional<v1::PartitionRef> partition = ParsePartition(options.topic)) {
    *request.mutable_partition() = *partition;
  } else {
    return session.FailUsage("the partition is missing; write TOPIC/NUMBER, such as orders/0");
  }
  request.set_to_node_id(options.to);
  request.set_validate_only(options.dry_run);
  v1::TransferLeadershipResponse response;
  if (client::Error error = session.Call(request, &response); !error.ok()) return session.Fail(error);
  if (session.json()) return session.PrintJson(response), kExitOk;
  if (options.dry_run) session.Say("nothing was changed");
  Table table({"TOPIC", "PARTITION", "LEADER", "EPOCH"});
  table.Add({TopicText(request.partition().topic()), std::to_string(request.partition().partition()),
             std::to_string(response.leader_node_id()), std::to_string(response.leader_epoch())});
  table.Print(session.out());
  return kExitOk;
}

}  // namespace

void AddPartitionCommands(Command app, Session& session) {
  const Command partition =
      app.AddCommand("partition", "Inspect partitions, transfer leadership and reassign replicas").RequireSubcommand();

  const Command list = partition.AddCommand("list", "List partitions with their leaders, replicas and offsets");
  auto options = std::make_shared<ListOptions>();
  list.AddOption("TOPIC", options->topic, "Only partitions of this topic; default: all topics");
  list.AddOption("--node", options->node, "Only partitions with a replica on this node; default: all nodes");
  const Option under = list.AddFlag("--under-replicated", options->under_replicated, "Only partitions with a replica that is not in sync");
  list.AddFlag("--leaderless", options->leaderless, "Only partitions without a leader").Excludes(under);
  list.OnParsed([&session, options] { session.action = [&session, options] { return List(session, *options); }; });

  const Command transfer = partition.AddCommand("transfer-leader", "Transfer a partition's leadership to another replica");
  auto target = std::make_shared<TransferOptions>();
  transfer.AddOption("TOPIC", target->topic, "Topic name, or TOPIC/NUMBER").Required();
  transfer.AddOption("PARTITION", target->partition, "Partition number; default: the one in TOPIC");
  transfer.AddOption("--to", target->to, "Id of the new leader; default: the most up-to-date replica");
  transfer.AddFlag("--dry-run", target->dry_run, "Validate the request, and change nothing");
  transfer.OnParsed([&session, target] { session.action = [&session, target] { return Transfer(session, *target); }; });

  AddMoveCommands(partition, session);
  AddUnsafeRecoverCommand(partition, session);
}

}  // namespace flotilla::cli
