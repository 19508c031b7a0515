// `tier list|verify|restore|claim`.
#include <algorithm>
#include <memory>
#include <nlohmann/json.hpp>
#include <set>

#include "client/cli/account_text.h"
#include "client/cli/commands.h"
#include "client/cli/copy_options.h"
#include "client/cli/exit_codes.h"
#include "client/cli/mirror_host.h"
#include "client/cli/mirror_text.h"
#include "client/cli/table.h"
#include "client/cli/tier_place.h"
#include "client/copy/clusters.h"
#include "client/copy/flotilla/flotilla_calls.h"
#include "client/copy/mirror/promote.h"
#include "client/copy/mirror/status.h"
#include "client/copy/tier/tier_verify.h"
#include "client/text/text.h"
#include "flotilla/v1/cluster.pb.h"

namespace flotilla::cli {
namespace {

struct TierArguments {
  TierPlace place;
  std::vector<std::string> topics;
  int32_t replicas = 0;
  bool with_cluster = false;
};

// Lists the store, and checks that it has the topics.
client::Result<std::shared_ptr<const copy::TierCatalog>> ReadTierCatalog(OpenedTier& tier, const TierArguments& arguments) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto catalog, tier.source().Catalog());
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto topics, tier.source().ListTopics(arguments.topics));
  const client::Error missing = CheckTopicsFound(arguments.topics, topics);
  if (missing.ok()) return catalog;
  if (catalog->unreadable.empty()) return missing.Prefixed("in the store, which `flotilla tier list` shows");
  return client::Error(client::ErrorCode::kDataLoss, "OBJECT_DAMAGED", client::Retry::kNever,
                       "the store is damaged: " + JoinText(catalog->unreadable, "; "));
}

nlohmann::ordered_json StoredLogJson(const std::string& topic, size_t partition, const copy::StoredLog& log) {
  uint64_t bytes = 0;
  for (const copy::LogPiece& piece : log.pieces) bytes += piece.object.size_bytes;
  std::vector<std::string> unused;
  unused.reserve(log.unused.size());
  for (const copy::StoredObject& object : log.unused) unused.push_back(log.folder + tier::FileName(object.id));
  return {{"topic", topic},
          {"partition", partition},
          {"start_offset", log.start.value()},
          {"end_offset", log.end.value()},
          {"objects", log.pieces.size()},
          {"size_bytes", bytes},
          {"unused_objects", unused}};
}

void SayIfNotCurrent(Session& session, const std::string& name, const copy::StoredTopic& topic) {
  const std::string shown = "topic " + Excerpt(name, name.size());
  if (name != topic.description.name) session.Say(shown + " is an earlier topic named " + Excerpt(topic.description.name));
  if (topic.deleted) session.Say(shown + " was deleted in its cluster, and is not purged yet");
}

int ReportTierCatalog(Session& session, const copy::TierCatalog& catalog, const TierArguments& arguments, const copy::Account& account,
                      size_t archived_count = 0) {
  nlohmann::ordered_json partitions = nlohmann::ordered_json::array();
  Table table({"TOPIC", "PARTITION", "START", "END", "OBJECTS", "SIZE", "UNUSED"});
  for (const std::string& name : catalog.Select(arguments.topics)) {
    const copy::StoredTopic& topic = catalog.topics.at(name);
    SayIfNotCurrent(session, name, topic);
    for (size_t i = 0; i < topic.partitions.size(); ++i) {
      const copy::StoredLog& log = topic.partitions[i];
      partitions.push_back(StoredLogJson(name, i, log));
      table.Add({Excerpt(name, name.size()), std::to_string(i), std::to_string(log.start.value()), std::to_string(log.end.value()),
                 std::to_string(log.pieces.size()), ByteText(partitions.back()["size_bytes"].get<int64_t>()),
                 std::to_string(log.unused.size())});
    }
  }
  if (session.json()) {
    const nlohmann::ordered_json all = {{"cluster_id", catalog.cluster_id},
                                        {"partitions", partitions},
                                        {"damage", account.Losses()},
                                        {"holes", HolesJson(account.Holes())}};
    session.out() << all.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) << '\n';
  } else {
    session.Say("cluster " + Excerpt(catalog.cluster_id));
    table.Print(session.out());
  }
  if (archived_count > 0 && account.Losses().size() == archived_count) {
    return EndWithAccount(session, account,
                          {.summary = "the store has archived objects", .exit_code = kExitFailed, .reason = "OBJECT_ARCHIVED"});
  }
  return EndWithAccount(session, account, {.summary = "the store is incomplete", .exit_code = kExitFailed, .reason = "OBJECT_DAMAGED"});
}

int RunTierList(Session& session, const TierArguments& arguments) {
  const auto tier = OpenedTier::Open(session, arguments.place, {.for_restore = true});
  const auto catalog = tier.ok() ? ReadTierCatalog(**tier, arguments) : tier.error();
  if (!catalog.ok()) return FailCopy(session, catalog.error());
  return ReportTierCatalog(session, **catalog, arguments, (*catalog)->AccountOfListing(arguments.topics));
}

client::Result<copy::ReportedPartitions> ListReportedPartitions(client::Client& cluster) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<v1::Topic> topics, copy::ListMatchingTopics(cluster, {}));
  std::set<std::string> tiered_ids;
  for (const v1::Topic& topic : topics) {
    if (topic.config().contains("tiering") && topic.config().at("tiering") != "off") tiered_ids.insert(topic.topic().topic_id());
  }
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto partitions, copy::ListPartitionDetails(cluster, std::nullopt));
  copy::ReportedPartitions reported;
  for (const v1::PartitionDetails& details : partitions) {
    if (details.topic().topic_namespace() == "deleted") reported.deleted.push_back(details);
    else if (tiered_ids.contains(details.topic().topic_id())) reported.tiered.push_back(details);
  }
  return reported;
}

int RunTierVerify(Session& session, const TierArguments& arguments) {
  copy::TierVerifyOptions options{.topics = arguments.topics, .limits = {.wait = session.timeout(), .wait_option = "--timeout"}};
  TierPlace place = arguments.place;
  std::unique_ptr<copy::Source> cluster;
  if (arguments.with_cluster) {
    const client::Result<v1::GetServerInfoResponse> info = copy::ReadServerInfo(session.client());
    const auto reported = info.ok() ? ListReportedPartitions(session.client()) : info.error();
    if (!reported.ok()) return session.Fail(reported.error());
    place.cluster_id = info->cluster_id();
    options.reported = *reported;
    cluster = copy::NewFlotillaSource(session.client());
    options.cluster = cluster.get();
  }
  std::vector<std::string> archived;
  const auto on_archived = [&archived](std::string text) { archived.push_back(std::move(text)); };
  const auto tier = OpenedTier::Open(session, place, {.for_restore = true, .on_archived = on_archived});
  const auto catalog = tier.ok() ? ReadTierCatalog(**tier, arguments) : tier.error();
  if (!catalog.ok()) return FailCopy(session, catalog.error());
  auto account = copy::VerifyTier((*tier)->source(), (*tier)->store(), options, SystemClock(), CopyDisplay(session).observer());
  if (!account.ok()) return FailCopy(session, account.error());
  for (std::string& text : archived) account->AddLoss(std::move(text));
  const int code = ReportTierCatalog(session, **catalog, arguments, *account, archived.size());
  if (code != kExitOk || session.json()) return code;
  session.Say(arguments.with_cluster ? "all records that the cluster has uploaded are readable"
                                     : "all records are readable; only --cluster finds out if the newest objects are missing");
  return kExitOk;
}

// Whether `backup restore --tier` has restored all that the store has of the topic.
bool IsRestoredWithBackup(const copy::Link& link, const copy::TopicPair& pair) {
  const v1::CopyInfo& info = pair.sink->copy();
  if (info.origin().kind() != v1::COPY_ORIGIN_KIND_BACKUP || info.origin().topic_id() != pair.source.key.id) return false;
  const auto offsets = link.source.ListOffsets(pair.source);
  return info.has_promotion() && offsets.ok() && info.promotion().end_offsets_size() >= std::ssize(*offsets) &&
         copy::OffsetsBehind(copy::ToVector(info.promotion().end_offsets()), copy::HighWatermarks(*offsets)) == 0;
}

// Returns the names of the topics to restore.
client::Result<std::vector<std::string>> CheckTierRestore(const copy::Link& link, const std::vector<std::string>& selected) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const copy::TopicPairs listed, copy::ListTopicPairs(link, selected));
  std::vector<std::string> names;
  std::vector<std::string> conflicts;
  for (const copy::TopicPair& pair : listed.pairs) {
    const copy::TopicAction action = copy::DecideTopic(pair);
    const bool foreign = action == copy::TopicAction::kConflict || action == copy::TopicAction::kRecreated;
    if (foreign && IsRestoredWithBackup(link, pair)) link.host.log("topic " + pair.source.key.name + " was already restored");
    else (foreign ? conflicts : names).push_back(pair.source.key.name);
  }
  if (conflicts.empty()) return names;
  return client::Error(
      client::ErrorCode::kAlreadyExists, "RESTORE_CONFLICT", client::Retry::kNever,
      "nothing was restored, because these topics exist: " + JoinText(conflicts, ", ") +
          "; select others with --topics, or delete them; `flotilla backup restore --tier` combines a backup with the store");
}

client::Error CopyFromTier(Session& session, const copy::Link& link, const std::vector<std::string>& names, int32_t replicas) {
  copy::Mirror mirror(link, {.topics = names, .replication_factor = replicas, .skips_losses = true});
  CopyDisplay display(session);
  return mirror.CatchUp(session.timeout(), MirrorProgressBar(display));
}

void SayWhatRestoreLeftOff(Session& session, const std::string& topic_name, const copy::StoredTopic& topic) {
  SayIfNotCurrent(session, topic_name, topic);
  for (const char* name : {"retention_ms", "retention_bytes"}) {
    const auto limit = topic.description.settings.find(name);
    if (limit == topic.description.settings.end() || limit->second == "-1") continue;
    session.Say("retention is off, because it could delete restored records; turn it on with: flotilla topic alter " + topic_name +
                " --set " + name + "=" + Excerpt(limit->second));
  }
}

// A mirror from the store, and then a promotion. All progress is in the cluster, so running it again resumes it.
int RunTierRestore(Session& session, const TierArguments& arguments) {
  copy::Site destination(session.client_options());
  const client::Result<std::string> own_id = destination.sink().ClusterId();
  if (!own_id.ok()) return session.Fail(own_id.error());
  const auto tier = OpenedTier::Open(session, arguments.place, {.cluster = {.excluded = *own_id}, .for_restore = true});
  const auto catalog = tier.ok() ? ReadTierCatalog(**tier, arguments) : tier.error();
  if (!catalog.ok()) return FailCopy(session, catalog.error());
  if ((*catalog)->cluster_id == *own_id) return session.FailUsage("these records are this cluster's own; restore into a new cluster");
  const SystemClock clock;
  const copy::MirrorHost host = MirrorHostOf(session, clock, /*timestamps=*/false);
  const copy::Link link{.source = (*tier)->source(), .source_site = nullptr, .sink_site = destination, .host = host};
  const client::Result<std::vector<std::string>> names = CheckTierRestore(link, (*catalog)->Select(arguments.topics));
  if (!names.ok()) return session.Fail(names.error());
  client::Result<std::vector<copy::CopyStatus>> promoted = std::vector<copy::CopyStatus>();
  if (!names->empty()) {  // no names would select all topics
    if (const client::Error error = CopyFromTier(session, link, *names, arguments.replicas); !error.ok()) return FailMirror(session, error);
    const auto confirmed = [](const std::string&) { return client::Error(); };
    promoted = copy::PromoteWithoutSource(destination,
                                          {.topics = *names, .groups = {}, .transactions = {}, .confirm = confirmed, .observe = {}}, host);
  }
  if (!promoted.ok()) return FailMirror(session, promoted.error());
  PrintCopies(session, *promoted);
  for (const std::string& name : *names) SayWhatRestoreLeftOff(session, name, (*catalog)->topics.at(name));
  return EndWithAccount(session, copy::AccountOf(*promoted, (*catalog)->NewAccount(arguments.topics)),
                        {.summary = "all else is restored and writable, but the store has lost records",
                         .exit_code = kExitPartial,
                         .reason = "OBJECT_DAMAGED"});
}

// An empty store is more likely a lost mount than the right place.
client::Error CheckStoreIsNotEmpty(Session& session) {
  v1::GetHealthResponse health;
  if (client::Error error = session.Call(v1::GetHealthRequest(), &health); !error.ok()) return error;
  const auto empty = std::ranges::find(health.problems(), "TIER_STORE_EMPTY", &v1::HealthProblem::kind);
  if (empty == health.problems().end()) return {};
  return client::Error(client::ErrorCode::kFailedPrecondition, "TIER_STORE_EMPTY", client::Retry::kNever,
                       empty->message() + "; if the evicted records are lost for good, add --empty");
}

int RunTierClaim(Session& session, bool may_be_empty) {
  if (const client::Error error = may_be_empty ? client::Error() : CheckStoreIsNotEmpty(session); !error.ok()) return session.Fail(error);
  if (!session.Confirm("makes this cluster write to the store at its tier.location, and locks out a clone that uses it now", "claim")) {
    return kExitUsage;
  }
  const std::string now = std::to_string(SystemClock().WallMillis());
  v1::UpdateConfigRequest claim;
  claim.mutable_resource()->set_cluster(true);
  (*claim.mutable_set_values())["tier_claim"] = now;
  v1::UpdateConfigResponse claimed;
  if (const client::Error error = session.Call(claim, &claimed); !error.ok()) return session.Fail(error);
  // The cluster accepts a tiered topic once every live node has read the marker. The call is retried until then.
  v1::CreateTopicRequest probe;
  probe.mutable_topic()->set_name("claim-" + now);
  probe.set_partition_count(1);
  probe.set_replication_factor(1);
  (*probe.mutable_config())["tiering"] = "on";
  (*probe.mutable_config())["cleanup"] = "delete";
  probe.set_validate_only(true);
  v1::CreateTopicResponse accepted;
  if (const client::Error error = session.Call(probe, &accepted); !error.ok()) return session.Fail(error);
  if (session.json()) session.PrintJson(claimed);
  else session.Say("every live node can use the store");
  return kExitOk;
}

// The result lives as long as the command.
TierArguments& BindTierCommand(Command command, Session& session, int (*run)(Session&, const TierArguments&)) {
  auto arguments = std::make_shared<TierArguments>();
  command.AddOption("PLACE", arguments->place.store.place, "The tier.location of the nodes: a directory, or s3://BUCKET/PREFIX").Required();
  AddTierPlaceOptions(command, arguments->place);
  command.AddOption("--topics", arguments->topics, "Only the topics that match, such as 'orders*'; repeatable; default: all topics")
      .ValueName("PATTERN")
      .CommaSeparated()
      .RepeatableWithOneArgument();
  command.OnParsed([&session, run, arguments] { session.action = [&session, run, arguments] { return run(session, *arguments); }; });
  return *arguments;
}

}  // namespace

void AddTierCommands(Command app, Session& session) {
  const Command parent = app.AddCommand("tier", "Check the object store of tiered topics, and restore from it").RequireSubcommand();
  BindTierCommand(parent.AddCommand("list", "Show the topics and offsets that the store has; needs no cluster"), session, RunTierList);
  const Command verify = parent.AddCommand("verify", "Read all records, and name damaged, missing and archived objects; needs no cluster");
  verify
      .AddFlag("--cluster", BindTierCommand(verify, session, RunTierVerify).with_cluster,
               "Also check that the store has all that the running cluster has uploaded")
      .Excludes("--cluster-id");
  const Command restore = parent.AddCommand("restore", "Rebuild the topics of a lost cluster with their offsets; can be resumed");
  restore.AddOption("-r,--replicas", BindTierCommand(restore, session, RunTierRestore).replicas,
                    "Replication factor: 1, 3 or 5; default: the cluster's default");
  const Command claim = parent.AddCommand("claim", "Write this cluster's marker to its store, if it is missing or a clone's");
  const auto may_be_empty = std::make_shared<bool>(false);
  claim.AddFlag("--empty", *may_be_empty, "Also claim a store without the cluster's objects; evicted records stay unreadable");
  claim.OnParsed([&session, may_be_empty] { session.action = [&session, may_be_empty] { return RunTierClaim(session, *may_be_empty); }; });
}

}  // namespace flotilla::cli
