
#include <algorithm>
#include <map>
#include <memory>

#include "client/cli/admin_text.h"
#include "client/cli/commands.h"
#include "client/cli/config_text.h"
#include "client/cli/exit_codes.h"
#include "client/cli/health_hints.h"
#include "client/cli/pages.h"
#include "client/cli/queue_preview.h"
#include "client/cli/retention_text.h"
#include "client/cli/security_calls.h"
#include "client/cli/session.h"
#include "client/cli/table.h"
#include "client/cli/topic_mode_command.h"
#include "client/cli/transaction_text.h"
#include "client/text/text.h"
#include "flotilla/v1/admin.pb.h"

namespace flotilla::cli {
namespace {

struct TopicOptions {
  std::string topic;
  std::optional<int32_t> partitions;
  std::optional<int32_t> replication;
  std::vector<std::string> set;
  std::vector<std::string> unset;
  RetentionOptions retention;
  std::string new_name;
  std::string mode;
  bool deleted = false;
  bool stats = false;
  bool dry_run = false;
  bool if_not_exists = false;
  std::string prefix;
  int32_t partition = 0;
  int64_t before = 0;
};

void PrintTopics(Session& session, const std::vector<const v1::Topic*>& topics, bool deleted = false) {
  std::vector<std::string> header = {"TOPIC", "PARTITIONS", "REPLICAS", "STATE"};
  if (deleted) header.insert(header.end(), {"DELETED", "KEPT UNTIL"});
  if (session.wide()) header.insert(header.end(), {"CREATED", "ID", "CONFIG"});
  const bool with_modes = !std::all_of(topics.begin(), topics.end(), [](const v1::Topic* topic) { return IsWritable(*topic); });
  if (with_modes) header.emplace_back("MODE");
  Table table(header);
  for (const v1::Topic* topic : topics) {
    std::vector<std::string> row = {TopicText(topic->topic()), std::to_string(topic->partition_count()),
                                    std::to_string(topic->replication_factor()),
                                    ShortName(v1::TopicState_Name(topic->state()), "TOPIC_STATE_")};
    if (deleted) row.insert(row.end(), {TimeText(topic->delete_time_ms()), TimeText(topic->purge_time_ms())});
    if (session.wide()) {
      const std::map<std::string, std::string> sorted(topic->config().begin(), topic->config().end());
      std::string config;
      for (const auto& [name, value] : sorted) config += (config.empty() ? "" : ",") + name + "=" + Excerpt(value);
      row.insert(row.end(), {TimeText(topic->create_time_ms()), topic->topic().topic_id(), config});
    }
    if (with_modes) row.push_back(TopicModeText(*topic));
    table.Add(std::move(row));
  }
  table.Print(session.out());
}

// As JSON it has the shape of a topic that was created.
int ReportExisting(Session& session, const std::string& name) {
  session.Say("topic " + name + " exists already");
  v1::GetTopicRequest request;
  request.mutable_topic()->set_name(name);
  v1::GetTopicResponse found;
  v1::CreateTopicResponse response;
  response.mutable_topic()->mutable_topic()->set_name(name);
  // The right to create a topic may come without the right to describe it.
  if (session.Call(request, &found).ok()) *response.mutable_topic() = found.topic();
  if (session.json()) session.PrintJson(response);
  if (response.topic().state() != v1::TOPIC_STATE_CREATING) return kExitOk;
  session.Say("not every partition has a leader yet, so not all accept writes");
  ReportHealthProblems(session);
  return kExitPartial;
}

int Create(Session& session, const TopicOptions& options) {
  v1::CreateTopicRequest request;
  request.mutable_topic()->set_name(options.topic);
  if (options.partitions) request.set_partition_count(*options.partitions);
  if (options.replication) request.set_replication_factor(*options.replication);
  std::vector<std::string> settings = options.set;
  if (client::Error error = PutRetention(options.retention, "", &settings); !error.ok()) return session.Fail(error);
  if (client::Error error = PutSettings(settings, request.mutable_config()); !error.ok()) return session.Fail(error);
  request.set_validate_only(options.dry_run);
  v1::CreateTopicResponse response;
  const client::Error error = session.Call(request, &response);
  if (options.if_not_exists && error.reason() == "TOPIC_EXISTS") return ReportExisting(session, options.topic);
  if (!error.ok()) return session.Fail(error);
  const bool unled = !options.dry_run && response.topic().state() == v1::TOPIC_STATE_CREATING;
  if (session.json()) return session.PrintJson(response), unled ? kExitPartial : kExitOk;
  session.Say(options.dry_run ? "would be created"
              : unled         ? "created, but not every partition has a leader yet, so not all accept writes"
                              : "created");
  if (unled) session.Say("if a node stays down, delete the topic and create it again");
  if (unled) ReportHealthProblems(session);
  PrintTopics(session, {&response.topic()});
  return unled ? kExitPartial : kExitOk;
}

void PrintTopicStats(Session& session, const v1::ListTopicsResponse& listed) {
  Table table({"TOPIC", "PARTITIONS", "SIZE", "RECORDS", "UNDER-REPLICATED", "UNKNOWN"});
  for (int i = 0; i < listed.topics_size(); ++i) {
    const v1::TopicStats& stats = listed.stats(i);
    table.Add({TopicText(listed.topics(i).topic()), std::to_string(listed.topics(i).partition_count()), ByteText(stats.size_bytes()),
               std::to_string(stats.high_watermark_sum() - stats.log_start_offset_sum()),
               std::to_string(stats.partitions_under_replicated()), std::to_string(stats.partitions_unknown())});
  }
  table.Print(session.out());
}

int List(Session& session, const TopicOptions& options) {
  v1::ListTopicsRequest request;
  request.set_name_prefix(options.prefix);
  request.set_deleted(options.deleted);
  request.set_with_stats(options.stats);
  v1::ListTopicsResponse response;
  const client::Error error = CallAllPages(session, request, &response);
  if (!error.ok()) return session.Fail(error);
  if (options.stats && response.stats_size() != response.topics_size()) {
    return session.Fail(client::Error(client::ErrorCode::kUnimplemented, "UNSUPPORTED", client::Retry::kNever,
                                      "the broker is too old for --stats; `flotilla topic describe` shows a topic's size"));
  }
  if (session.json()) return session.PrintJson(response), kExitOk;
  if (options.stats) return PrintTopicStats(session, response), kExitOk;
  std::vector<const v1::Topic*> topics;
  for (const v1::Topic& topic : response.topics()) topics.push_back(&topic);
  PrintTopics(session, topics, options.deleted);
  return kExitOk;
}

// "total size 12.3GiB, the oldest record is 3d04h old; 1.1GiB expire in 20h55m and the hour after it".
std::string KeptText(const v1::ListPartitionsResponse& partitions, int64_t now_ms) {
  int64_t bytes = 0;
  int64_t oldest_ms = 0;
  int64_t next_ms = 0;
  for (const v1::PartitionDetails& details : partitions.partitions()) {
    bytes += std::max(details.size_bytes(), details.tier().stored_bytes());
    const auto earlier = [](int64_t a, int64_t b) { return a == 0 || (b != 0 && b < a) ? b : a; };
    oldest_ms = earlier(oldest_ms, details.oldest_append_time_ms());
    next_ms = earlier(next_ms, details.next_expiry_time_ms());
  }
  std::string text = "total size " + ByteText(bytes);
  if (oldest_ms != 0) text += ", the oldest record is " + SpanText(now_ms - oldest_ms) + " old";
  if (next_ms == 0) return text;
  constexpr int64_t kHourMillis = 60 * 60 * 1000;
  int64_t goes = 0;
  for (const v1::PartitionDetails& details : partitions.partitions()) {
    if (details.next_expiry_time_ms() != 0 && details.next_expiry_time_ms() < next_ms + kHourMillis) goes += details.next_expiry_bytes();
  }
  return text + "; " + ByteText(goes) + " expire in " + SpanText(next_ms - now_ms) + " and the hour after it";
}

void PrintOpenTransactions(Session& session, const v1::ListPartitionsResponse& partitions) {
  for (const v1::PartitionDetails& details : partitions.partitions()) {
    if (!details.has_oldest_open_transaction()) continue;
    session.out() << "partition " << details.partition().partition() << ": "
                  << HeldBackText(details.oldest_open_transaction(), SystemClock().WallMillis());
    if (details.open_transaction_count() > 1) session.out() << "; " << details.open_transaction_count() << " transactions are open";
    session.out() << "\n";
  }
}

void PrintTieredLogs(Session& session, const v1::ListPartitionsResponse& partitions) {
  if (std::ranges::none_of(partitions.partitions(), &v1::PartitionDetails::has_tier)) return;
  Table table({"PARTITION", "LOCAL_START", "UPLOADED_END", "IN_STORE", "WAITING", "PROBLEM"});
  for (const v1::PartitionDetails& details : partitions.partitions()) {
    const v1::TieredLog& tier = details.tier();
    if (!details.has_tier()) continue;
    table.Add({std::to_string(details.partition().partition()), std::to_string(tier.local_start_offset()),
               std::to_string(tier.uploaded_end_offset()), ByteText(tier.stored_bytes()),
               tier.waiting_ms() == 0 ? "" : SpanText(tier.waiting_ms()), Excerpt(tier.problem(), tier.problem().size())});
  }
  session.out() << "\ntiered: SIZE is that of the local log, and records before LOCAL_START are read from the object store\n";
  table.Print(session.out());
}

int Describe(Session& session, const TopicOptions& options) {
  v1::GetTopicRequest topic_request;
  topic_request.mutable_topic()->set_name(options.topic);
  v1::GetTopicResponse topic;
  if (client::Error error = session.Call(topic_request, &topic); !error.ok()) return session.Fail(error);
  v1::ListPartitionsRequest partitions_request;
  partitions_request.mutable_topic()->set_name(options.topic);
  v1::ListPartitionsResponse partitions;
  if (client::Error error = CallAllPages(session, partitions_request, &partitions); !error.ok()) {
    return session.Fail(error);
  }
  v1::GetConfigRequest config_request;
  config_request.mutable_resource()->mutable_topic()->set_name(options.topic);
  v1::GetConfigResponse config;
  if (client::Error error = session.Call(config_request, &config); !error.ok()) return session.Fail(error);
  const v1::GetTopicUsageResponse usage = GetTopicUsage(session, options.topic);
  if (session.json()) {
    session.out() << "{\"topic\":" << ToJson(topic.topic(), false) << ",\"partitions\":[";
    for (int i = 0; i < partitions.partitions_size(); ++i) {
      session.out() << (i == 0 ? "" : ",") << ToJson(partitions.partitions(i), false);
    }
    session.out() << "],\"config\":[";
    for (int i = 0; i < config.entries_size(); ++i) session.out() << (i == 0 ? "" : ",") << ToJson(config.entries(i), false);
    session.out() << "]" << (usage.recorded_since_ms() == 0 ? "" : ",\"usage\":" + ToJson(usage, false)) << "}" << std::endl;
    return kExitOk;
  }
  PrintTopics(session, {&topic.topic()});
  PrintCopyOrigin(session, topic.topic());
  session.out() << "\n";
  Table table({"PARTITION", "LEADER", "EPOCH", "REPLICAS", "START", "END", "SIZE"});
  for (const v1::PartitionDetails& details : partitions.partitions()) {
    const v1::Partition& partition = details.partition();
    table.Add({std::to_string(partition.partition()), partition.leader_node_id() == 0 ? "none" : std::to_string(partition.leader_node_id()),
               std::to_string(partition.leader_epoch()), ReplicasText(partition),
               details.leader_answered() ? std::to_string(details.log_start_offset()) : "",
               details.leader_answered() ? std::to_string(details.high_watermark()) : "",
               details.leader_answered() ? ByteText(details.size_bytes()) : ""});
  }
  table.Print(session.out());
  PrintTieredLogs(session, partitions);
  PrintOpenTransactions(session, partitions);
  session.out() << KeptText(partitions, SystemClock().WallMillis()) << "\n\n";
  PrintConfig(session, config.entries());
  PrintTopicUsage(session, usage);
  return kExitOk;
}

int SetReplicas(Session& session, const TopicOptions& options) {
  v1::SetReplicationFactorRequest request;
  // Also one of the cluster's own: system/coordinators.
  const std::optional<v1::PartitionRef> ref = ParsePartition(options.topic + "/0");
  if (!ref) return session.FailUsage("'" + options.topic + "' is not a topic name");
  *request.mutable_topic() = ref->topic();
  request.set_replication_factor(*options.replication);
  request.set_validate_only(options.dry_run);
  v1::SetReplicationFactorResponse response;
  if (client::Error error = session.Call(request, &response); !error.ok()) return session.Fail(error);
  if (session.json()) return session.PrintJson(response), kExitOk;
  session.Say(options.dry_run ? "would be changed"
                              : "changed; replicas are added and removed one partition at a time: flotilla partition moves");
  PrintTopics(session, {&response.topic()});
  return kExitOk;
}

int SetMode(Session& session, const TopicOptions& options) { return SetTopicMode(session, options.topic, options.mode); }

int Alter(Session& session, const TopicOptions& options) {
  std::vector<std::string> settings = options.set;
  if (client::Error error = PutRetention(options.retention, "", &settings); !error.ok()) return session.Fail(error);
  if (options.replication) {
    if (!settings.empty()) return session.FailUsage("--replicas is a change of its own; change settings with another command");
    return SetReplicas(session, options);
  }
  if (settings.empty() && options.unset.empty()) {
    return session.FailUsage(
        "nothing to change; give --set NAME=VALUE, --unset NAME, --retention TIME, --retention-bytes SIZE or --replicas N");
  }
  v1::ConfigResource resource;
  resource.mutable_topic()->set_name(options.topic);
  return AlterConfig(session, resource, {.set = settings, .unset = options.unset, .dry_run = options.dry_run});
}

int AddPartitions(Session& session, const TopicOptions& options) {
  v1::AddPartitionsRequest request;
  request.mutable_topic()->set_name(options.topic);
  request.set_partition_count(*options.partitions);
  request.set_validate_only(options.dry_run);
  v1::AddPartitionsResponse response;
  if (client::Error error = session.Call(request, &response); !error.ok()) return session.Fail(error);
  if (session.json()) return session.PrintJson(response), kExitOk;
  session.Say(options.dry_run ? "nothing was changed; keys would go to other partitions, and records would stay where they are"
                              : "keys go to other partitions from now on; records stay where they are");
  PrintTopics(session, {&response.topic()});
  return kExitOk;
}

int Undelete(Session& session, const TopicOptions& options) {
  v1::UndeleteTopicRequest request;
  request.mutable_topic()->set_name(options.topic);
  request.set_new_name(options.new_name);
  request.set_validate_only(options.dry_run);
  v1::UndeleteTopicResponse response;
  if (client::Error error = session.Call(request, &response); !error.ok()) return session.Fail(error);
  if (session.json()) return session.PrintJson(response), kExitOk;
  session.Say(options.dry_run ? "would be restored" : "restored, with its records");
  PrintTopics(session, {&response.topic()});
  return kExitOk;
}

int Trim(Session& session, const TopicOptions& options) {
  const std::string place = options.topic + "/" + std::to_string(options.partition);
  const std::string consequence = "deletes the records of " + place + " before offset " + std::to_string(options.before);
  if (options.dry_run || !session.options.yes) {
    const auto first_retained = [&options](const v1::PartitionDetails& details) {
      return details.partition().partition() == options.partition ? options.before : 0;
    };
    const RecordDeletion deletion{.topic = options.topic, .first_retained = first_retained};
    for (const std::string& sentence : PreviewLostJobs(session, {deletion})) session.Say(sentence);
  }
  if (!options.dry_run && !session.Confirm(consequence, options.topic)) return kExitUsage;
  v1::TrimPartitionRequest request;
  request.mutable_partition()->mutable_topic()->set_name(options.topic);
  request.mutable_partition()->set_partition(options.partition);
  request.set_before_offset(options.before);
  request.set_validate_only(options.dry_run);
  v1::TrimPartitionResponse response;
  if (client::Error error = session.Call(request, &response); !error.ok()) {
    return session.Fail(WithLeaderlessPartitions(session, error, options.topic));
  }
  if (session.json()) return session.PrintJson(response), kExitOk;
  if (options.dry_run) session.Say("nothing was changed; these would be the offsets");
  Table table({"PARTITION", "START", "END"});
  table.Add({place, std::to_string(response.log_start_offset()), std::to_string(response.high_watermark())});
  table.Print(session.out());
  return kExitOk;
}

}  // namespace

void AddTopicCommands(Command app, Session& session) {
  const Command topic = app.AddCommand("topic", "Create, inspect, configure and delete topics").RequireSubcommand();
  const auto add = [&](const char* verb, const char* about, int (*run)(Session&, const TopicOptions&)) {
    auto options = std::make_shared<TopicOptions>();
    const Command command = topic.AddCommand(verb, about);
    command.OnParsed([&session, options, run] { session.action = [&session, options, run] { return run(session, *options); }; });
    return std::pair<Command, TopicOptions&>(command, *options);
  };
  const auto take_name = [](Command command, TopicOptions& options) { command.AddOption("TOPIC", options.topic, "Topic name").Required(); };
  const auto take_dry_run = [](Command command, TopicOptions& options) {
    command.AddFlag("--dry-run", options.dry_run, "Validate the request, and change nothing");
  };
  {
    auto [command, options] = add("create", "Create a topic, and wait until its partitions have leaders", Create);
    take_name(command, options);
    command.AddOption("-p,--partitions", options.partitions, "Number of partitions; default: the cluster's default");
    command.AddOption("-r,--replicas", options.replication, "Replication factor: 1, 3 or 5; default: the cluster's default");
    command
        .AddOption("--set", options.set, "Topic setting, NAME=VALUE, such as cleanup=compact; repeatable; default: the cluster's defaults")
        .ValueName("SETTING")
        .Repeatable();
    AddRetentionOptions(command, &options.retention);
    command.AddFlag("--if-not-exists", options.if_not_exists, "Succeed if the topic already exists");
    take_dry_run(command, options);
  }
  {
    auto [command, options] = add("list", "List topics", List);
    command.AddOption("--prefix", options.prefix, "Only names with this prefix; default: all");
    command.AddFlag("--deleted", options.deleted, "List the deleted topics that can still be restored");
    command.AddFlag("--stats", options.stats, "Show sizes and record counts").Excludes("--deleted");
  }
  {
    auto [command, options] = add("describe", "Show a topic's partitions, settings and usage", Describe);
    take_name(command, options);
  }
  {
    auto [command, options] = add("alter", "Change a topic's settings atomically, or its replication factor", Alter);
    take_name(command, options);
    const Option set = command.AddOption("--set", options.set, "Set a topic setting, NAME=VALUE; repeatable; default: none")
                           .ValueName("SETTING")
                           .Repeatable();
    const Option unset = command.AddOption("--unset", options.unset, "Reset a setting to its default; repeatable; default: none")
                             .ValueName("NAME")
                             .Repeatable();
    command.AddOption("-r,--replicas", options.replication, "New replication factor: 1, 3 or 5; default: unchanged")
        .Excludes(set)
        .Excludes(unset);
    AddRetentionOptions(command, &options.retention);
    take_dry_run(command, options);
  }
  {
    auto [command, options] = add("add-partitions", "Increase a topic's number of partitions", AddPartitions);
    take_name(command, options);
    command.AddOption("--total,COUNT", options.partitions, "New total number of partitions").Required();
    take_dry_run(command, options);
  }
  {
    auto [command, options] = add("set-mode", "Make a topic read-only, or writable again", SetMode);
    take_name(command, options);
    command.AddOption("MODE", options.mode, "writable or read-only").Required();
  }
  AddTopicDeleteCommand(topic, session);
  {
    auto [command, options] = add("undelete", "Restore a deleted topic with its records", Undelete);
    take_name(command, options);
    command.AddOption("--as", options.new_name, "Restore it under this name; default: its old name").ValueName("NAME");
    take_dry_run(command, options);
  }
  {
    auto [command, options] = add("trim", "Delete the oldest records of a partition", Trim);
    take_name(command, options);
    command.AddOption("-p,--partition", options.partition, "Partition number").Required();
    command.AddOption("--before", options.before, "Delete the records before this offset").Required();
    take_dry_run(command, options);
  }
}

}  // namespace flotilla::cli
