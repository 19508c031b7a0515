// `topic delete`. A name can belong to one live topic and to any number of deleted ones, so the command names them all.
#include <algorithm>
#include <memory>

#include "client/cli/commands.h"
#include "client/cli/exit_codes.h"
#include "client/cli/pages.h"
#include "client/cli/queue_preview.h"
#include "client/cli/session.h"
#include "client/text/text.h"
#include "flotilla/v1/admin.pb.h"

namespace flotilla::cli {
namespace {

struct TopicDeleteOptions {
  std::string topic;
  bool now = false;
  bool deleted = false;
  bool if_exists = false;
  bool dry_run = false;
};

// The topic to delete, and the others of its name.
struct DeleteTarget {
  v1::Topic topic;
  std::vector<v1::Topic> namesakes;
};

bool IsDeletedTopic(const v1::Topic& topic) { return topic.state() == v1::TOPIC_STATE_DELETED; }

client::Result<v1::Topic> GetLiveTopic(Session& session, const std::string& name) {
  v1::GetTopicRequest request;
  request.mutable_topic()->set_name(name);
  v1::GetTopicResponse response;
  if (client::Error error = session.Call(request, &response); !error.ok()) return error;
  return response.topic();
}

// The most recently deleted one comes first.
client::Result<std::vector<v1::Topic>> ListDeletedTopics(Session& session) {
  v1::ListTopicsRequest request;
  request.set_deleted(true);
  v1::ListTopicsResponse response;
  if (client::Error error = CallAllPages(session, request, &response); !error.ok()) return error;
  std::vector<v1::Topic> topics(response.topics().begin(), response.topics().end());
  // Nodes that keep no deleted topics ignore `deleted`.
  std::erase_if(topics, [](const v1::Topic& topic) { return !IsDeletedTopic(topic); });
  return topics;
}

client::Error NoDeletedTopic(const std::string& name) {
  return client::Error(client::ErrorCode::kNotFound, client::reasons::kTopicNotFound, client::Retry::kNever,
                       "there is no deleted topic '" + name + "'; `flotilla topic list --deleted -o wide` shows their names and ids");
}

client::Result<DeleteTarget> FindDeleteTarget(Session& session, const TopicDeleteOptions& options) {
  const client::Result<std::vector<v1::Topic>> listed = ListDeletedTopics(session);
  if (!listed.ok() && (options.now || options.deleted)) return listed.error();
  std::vector<v1::Topic> topics = listed.ok() ? *listed : std::vector<v1::Topic>();
  const auto is_named = [&options](const v1::Topic& topic) {
    return topic.topic().name() == options.topic || (options.deleted && topic.topic().topic_id() == options.topic);
  };
  const auto named = std::find_if(topics.begin(), topics.end(), is_named);
  const std::optional<v1::Topic> deleted = named == topics.end() ? std::nullopt : std::optional(*named);
  if (options.deleted && !deleted) return NoDeletedTopic(options.topic);

  const std::string name = deleted ? deleted->topic().name() : options.topic;
  const client::Result<v1::Topic> live = GetLiveTopic(session, name);
  const bool purges_deleted = options.deleted || (options.now && deleted && live.error().reason() == client::reasons::kTopicNotFound);
  if (!purges_deleted && !live.ok()) return live.error();
  const v1::Topic& target = purges_deleted ? *deleted : *live;
  if (live.ok()) topics.insert(topics.begin(), *live);
  std::erase_if(topics, [&](const v1::Topic& topic) {
    return topic.topic().name() != name || topic.topic().topic_id() == target.topic().topic_id();
  });
  return DeleteTarget{.topic = target, .namesakes = topics};
}

// "the live topic orders (id 5f0c..., created 2026-01-31T12:00:00.000Z)"
std::string TopicIdentityText(const v1::Topic& topic) {
  const bool deleted = IsDeletedTopic(topic);
  return (deleted ? "the deleted topic " : "the live topic ") + topic.topic().name() + " (id " + topic.topic().topic_id() +
         (deleted ? ", deleted " + TimeText(topic.delete_time_ms()) : ", created " + TimeText(topic.create_time_ms())) + ")";
}

// A line for each, after a line feed.
std::string NamesakesText(const DeleteTarget& target) {
  std::string text;
  for (const v1::Topic& topic : target.namesakes) {
    text += "\nnot affected: " + TopicIdentityText(topic);
    if (IsDeletedTopic(topic)) text += "; to purge it: flotilla topic delete --deleted " + topic.topic().topic_id();
  }
  return text;
}

// The topic may have been undeleted during the confirmation prompt. It keeps its id then.
client::Error CheckStillDeleted(Session& session, const v1::Topic& topic) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<v1::Topic> listed, ListDeletedTopics(session));
  const auto is_it = [&topic](const v1::Topic& other) { return other.topic().topic_id() == topic.topic().topic_id(); };
  return std::any_of(listed.begin(), listed.end(), is_it) ? client::Error() : NoDeletedTopic(topic.topic().name());
}

int DeleteTopic(Session& session, const TopicDeleteOptions& options) {
  const client::Result<DeleteTarget> target = FindDeleteTarget(session, options);
  if (options.if_exists && target.error().reason() == client::reasons::kTopicNotFound) return kExitOk;
  if (!target.ok()) return session.Fail(target.error());
  const v1::Topic& topic = target->topic;
  const std::string& name = topic.topic().name();
  const bool now = options.now || options.deleted;
  const bool purges = IsDeletedTopic(topic);
  const std::string what = purges || !target->namesakes.empty() ? TopicIdentityText(topic) : "topic " + name;
  const std::string consequence = (purges ? "purges " : "deletes ") + what + " with all records of its " +
                                  std::to_string(topic.partition_count()) + " partitions" + (now ? ", permanently" : "");
  if (!purges && (options.dry_run || !session.options.yes)) {
    for (const std::string& sentence : PreviewLostJobs(session, {{.topic = name}})) session.Say(sentence);
  }
  if (name == "_schemas") session.Prompt("warning: _schemas is the schema registry; records with a schema id cannot be decoded without it");
  if (!options.dry_run && !session.Confirm(consequence + NamesakesText(*target), name)) return kExitUsage;
  if (const client::Error error = purges ? CheckStillDeleted(session, topic) : client::Error(); !error.ok()) return session.Fail(error);

  v1::DeleteTopicRequest request;
  *request.mutable_topic() = topic.topic();  // with its id: this one and no namesake
  request.set_now(now);
  request.set_validate_only(options.dry_run);
  v1::DeleteTopicResponse response;
  if (const client::Error error = session.Call(request, &response); !error.ok()) {
    return session.Fail(error);
  }
  if (session.json()) session.PrintJson(response);
  if (session.json() && target->namesakes.empty()) return kExitOk;
  std::string outcome = options.dry_run ? (purges ? "would purge " : "would delete ") : (purges ? "purged " : "deleted ");
  outcome += what;
  if (!now && IsDeletedTopic(response.topic())) {
    outcome += "; until " + TimeText(response.topic().purge_time_ms()) + " `flotilla topic undelete " + name + "` restores it";
  } else if (now) {
    outcome += ", permanently";
  }
  session.Say(outcome + NamesakesText(*target));
  return kExitOk;
}

}  // namespace

void AddTopicDeleteCommand(Command topic, Session& session) {
  const Command command = topic.AddCommand("delete", "Delete a topic; topic undelete can restore it during the grace period");
  auto options = std::make_shared<TopicDeleteOptions>();
  command.AddOption("TOPIC", options->topic, "Topic name; with --deleted also a topic id").Required();
  command.AddFlag("--now", options->now, "Delete permanently, without a grace period; acts as --deleted if no live topic has this name");
  command.AddFlag("--deleted", options->deleted, "Purge the most recently deleted topic of this name, and never a live one");
  command.AddFlag("--if-exists", options->if_exists, "Succeed if there is no such topic");
  command.AddFlag("--dry-run", options->dry_run, "Show which topic would be deleted, and change nothing");
  command.OnParsed([&session, options] { session.action = [&session, options] { return DeleteTopic(session, *options); }; });
}

}  // namespace flotilla::cli
