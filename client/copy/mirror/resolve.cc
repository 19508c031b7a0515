#include "client/copy/mirror/resolve.h"

#include <algorithm>

#include "client/copy/holes.h"

namespace flotilla::copy {
namespace {

Error NothingToResolve(const std::string& what) {
  return Error(client::ErrorCode::kNotFound, client::reasons::kTopicNotFound, client::Retry::kNever,
               "no " + what + " matches --topics; see `flotilla mirror status`");
}

Result<std::vector<v1::Topic>> ListMirroredTopics(Site& site, const std::vector<std::string>& patterns, bool with_restored = false) {
  if (const auto id = site.sink().ClusterId(); !id.ok()) return id.error().Prefixed("destination");
  auto topics = site.sink().ListTopics(patterns);
  if (!topics.ok()) return topics;
  std::erase_if(*topics, [with_restored](const v1::Topic& topic) {
    return !topic.has_copy() || (!with_restored && topic.copy().origin().kind() == v1::COPY_ORIGIN_KIND_BACKUP);
  });
  if (topics->empty()) return NothingToResolve("copy");
  return topics;
}

// A running mirror may make the same change at the same time.
Error UnlessAlreadyACopy(const Link& link, const std::string& name, const Error& error) {
  if (error.ok()) return error;
  const auto listed = ListTopicPairs(link, {name});
  return listed.ok() && listed->pairs.size() == 1 && DecideTopic(listed->pairs.front()) == TopicAction::kCopy ? Error() : error;
}

// Freezes the old topic, and makes it a copy if it has no records of its own. Returns false if it has.
Result<bool> FailBackInPlace(const Link& link, TopicPair& pair, const TransactionWait& transactions) {
  std::vector<v1::Topic> frozen = {*pair.sink};
  const auto ends = FreezeTopics(link.sink_site, frozen, transactions, link.host);
  pair.sink = frozen.front();
  if (ends.ok() && !CanFailBackInPlace(pair.source_details->copy(), ends->front())) return false;
  Error error = ends.error();
  if (ends.ok())
    error = link.sink_site.sink().SetMode(*pair.sink, v1::TOPIC_MODE_COPY, FailbackInfo(pair, link.host.clock.WallMillis())).error();
  error = UnlessAlreadyACopy(link, pair.source.key.name, error);
  if (!error.ok()) return error;
  link.host.log("topic " + pair.source.key.name + " has no records of its own, and continues in place as a copy");
  return true;
}

Error LogRangesOnlyAtOldSite(const Link& link, const TopicPair& pair) {
  const auto promoted = link.source.ListOffsets(pair.source);
  if (!promoted.ok()) return promoted.error().Prefixed("source");
  const auto old = link.sink_site.sink().ListOffsets(*pair.sink);
  if (!old.ok()) return old.error().Prefixed("destination");
  for (const std::string& range : RangesOnlyAtOldSite(pair.source_details->copy(), *promoted, *old)) {
    link.host.log("only at the former primary: topic " + pair.source.key.name + ", " + range);
  }
  return {};
}

Error ReplaceOldTopic(const Link& link, const TopicPair& pair) {
  const std::string& name = pair.source.key.name;
  // Somebody may have made it writable since it was frozen, and the backup would lack those writes.
  const auto unchanged = link.sink_site.sink().SetMode(*pair.sink, v1::TOPIC_MODE_READ_ONLY, std::nullopt);
  if (!unchanged.ok()) return unchanged.error().Prefixed("topic " + name + " was not replaced");
  if (Error error = link.sink_site.DeleteTopic(*pair.sink); !error.ok()) return error;
  const auto created = CreateCopyOf(link, pair, pair.sink->replication_factor());
  if (Error error = UnlessAlreadyACopy(link, name, created.error()); !error.ok()) return error;
  link.host.log("replaced topic " + name + " with an empty copy, which `flotilla mirror run` fills");
  return {};
}

}  // namespace

Result<std::vector<std::string>> ResolveByAccepting(Site& site, const std::vector<std::string>& patterns, const Confirmation& confirm) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(auto topics, ListMirroredTopics(site, patterns, /*with_restored=*/true));
  std::vector<v1::Topic> chosen;
  std::string holes;
  for (v1::Topic& topic : topics) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::optional<TopicStatus> report, site.ReadReport(topic));
    for (int i = 0; report && topic.mode() == v1::TOPIC_MODE_COPY && i < report->pending_holes_size(); ++i) {
      AddHole(report->pending_holes(i), topic.mutable_copy());
    }
    const std::string& name = topic.topic().name();
    const v1::CopyHole* stopping = FindStoppingHole(topic.copy());
    if (stopping != nullptr && !IsAcceptable(*stopping) && !topic.copy().has_promotion()) {
      return MirrorRefusal("MIRROR_STOPPED", "topic " + name + " has a hole that cannot be accepted: " + StoppedText(name, *stopping));
    }
    const size_t before = holes.size();
    for (const v1::CopyHole& hole : topic.copy().holes()) {
      if (!hole.accepted() && IsAcceptable(hole)) holes += "\n" + name + ": " + DescribeHole(hole);
    }
    if (holes.size() > before) chosen.push_back(topic);
  }
  std::vector<std::string> names;
  if (chosen.empty()) return names;
  if (Error refused = confirm("accepts these holes for good:" + holes); !refused.ok()) return refused;
  for (const v1::Topic& topic : chosen) {
    // No retry after a conflict: it would accept holes that the operator has not seen.
    v1::CopyInfo info = topic.copy();
    AcceptHoles(&info);
    const auto changed = site.sink().SetMode(topic, topic.mode(), info);
    if (!changed.ok()) return changed.error().Prefixed("topic " + topic.topic().name());
    names.push_back(topic.topic().name());
  }
  return names;
}

Result<std::vector<std::string>> ResolveByRecopying(Site& site, const std::vector<std::string>& patterns, const Confirmation& confirm) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(auto topics, ListMirroredTopics(site, patterns));
  std::erase_if(topics, [&patterns](const v1::Topic& topic) {
    const bool named = std::find(patterns.begin(), patterns.end(), topic.topic().name()) != patterns.end();
    return topic.mode() != v1::TOPIC_MODE_COPY || (!named && FindStoppingHole(topic.copy()) == nullptr);
  });
  if (topics.empty()) return NothingToResolve("stopped copy");
  std::vector<std::string> names;
  std::string list;
  for (const v1::Topic& topic : topics) {
    names.push_back(topic.topic().name());
    list += (list.empty() ? "" : ", ") + names.back();
  }
  if (Error refused = confirm("deletes the copies of " + list + ", with any records that the source no longer has"); !refused.ok())
    return refused;
  for (const v1::Topic& topic : topics) {
    // Fails if the copy was promoted during the confirmation.
    if (const auto still_a_copy = site.SetMode(topic, v1::TOPIC_MODE_COPY); !still_a_copy.ok()) return still_a_copy.error();
    if (Error error = site.DeleteTopic(topic); !error.ok()) return error;
  }
  return names;
}

Result<std::vector<std::string>> ResolveByFailback(const Link& link, const FailbackOptions& options) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(auto listed, ListTopicPairs(link, options.topics));
  std::vector<TopicPair>& pairs = listed.pairs;
  const bool any_copy =
      std::any_of(pairs.begin(), pairs.end(), [](const TopicPair& pair) { return DecideTopic(pair) == TopicAction::kCopy; });
  std::erase_if(pairs, [](const TopicPair& pair) { return DecideTopic(pair) != TopicAction::kFailback; });
  std::vector<std::string> names;
  if (pairs.empty() && any_copy) return names;
  if (pairs.empty()) return NothingToResolve("topic that was promoted at --from and comes from --to");
  std::string list;
  for (const TopicPair& pair : pairs) {
    names.push_back(pair.source.key.name);
    list += (list.empty() ? "" : ", ") + names.back();
  }
  const std::string replaces = options.save ? "; a topic with records of its own is backed up, deleted and copied again" : "";
  if (Error refused = options.confirm("turns " + list + " at the destination into copies" + replaces); !refused.ok()) return refused;

  std::vector<TopicPair> divergent;
  std::vector<std::string> divergent_names;
  for (TopicPair& pair : pairs) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto in_place, FailBackInPlace(link, pair, options.transactions));
    if (in_place) continue;
    if (Error error = LogRangesOnlyAtOldSite(link, pair); !error.ok()) return error;
    divergent.push_back(pair);
    divergent_names.push_back(pair.source.key.name);
  }
  if (divergent.empty()) return names;
  if (!options.save) {
    return MirrorRefusal("TOPIC_DIVERGED", "topic " + divergent_names.front() +
                                               " differs from the promoted topic; add --save PLACE to back it up before it is replaced");
  }
  if (Error error = options.save(divergent_names); !error.ok()) return error.Prefixed("no topic was replaced, because the backup failed");
  for (const TopicPair& pair : divergent) {
    if (Error error = ReplaceOldTopic(link, pair); !error.ok()) return error;
  }
  return names;
}

}  // namespace flotilla::copy
