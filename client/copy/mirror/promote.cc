#include "client/copy/mirror/promote.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <set>
#include <utility>

#include "client/copy/commit_markers.h"
#include "client/copy/flotilla/flotilla_calls.h"
#include "client/copy/flotilla/flotilla_queues.h"
#include "client/copy/holes.h"
#include "client/copy/mirror/hidden_consumers.h"
#include "client/copy/mirror/needed_grants.h"
#include "client/copy/patterns.h"
#include "client/copy/queue_state.h"

namespace flotilla::copy {
namespace {

constexpr Duration kTransactionPollPause = std::chrono::milliseconds(100);

// A copy that is being promoted.
struct Promotion {
  v1::Topic topic;
  // The source's end offsets: final if `complete`, else the last that are known.
  ByPartition source_ends = {};
  bool complete = false;
  std::vector<std::string> inherited_config = {};  // at the source
  ByPartition ends = {};                           // of the copy, once it is read-only
};

Error NothingToPromote() {
  return Error(client::ErrorCode::kNotFound, client::reasons::kTopicNotFound, client::Retry::kNever,
               "no copy matches --topics; `flotilla mirror status` lists the copies");
}

// Not an error: an obsolete pattern in a runbook must not prevent a failover.
void WarnOfPatternWithoutCopy(const std::vector<std::string>& patterns, const std::vector<std::string>& copies, const MirrorHost& host) {
  const std::string pattern = FirstPatternWithoutMatch(patterns, copies);
  if (!pattern.empty()) host.log("warning: '" + pattern + "' matches no copy; check the pattern and this user's grants");
}

std::string OpenTransactionText(const v1::OpenTransaction& open) {
  return "transaction " + std::to_string(open.transaction_id()) +
         (open.transactional_id().empty() ? "" : " (transactional id " + open.transactional_id() + ")") +
         (open.user().empty() ? "" : " of user " + open.user());
}

bool OffsetsAreStable(const std::vector<PartitionOffsets>& offsets) {
  return std::all_of(offsets.begin(), offsets.end(),
                     [](const PartitionOffsets& one) { return one.last_stable_offset >= one.high_watermark; });
}

// Returns what still keeps the topics from being stable; empty: nothing. `aborted` null: transactions are not aborted.
Result<std::string> CheckTransactions(Site& site, const std::vector<v1::Topic>& topics, std::set<int64_t>* aborted,
                                      const MirrorHost& host) {
  std::string names;
  for (const v1::Topic& topic : topics) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto offsets, site.sink().ListOffsets(topic));
    if (OffsetsAreStable(offsets)) continue;
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto open, site.OpenTransactions(KeyOf(topic)));
    if (open.empty()) names += (names.empty() ? "a transaction in topic " : ", a transaction in topic ") + topic.topic().name();
    for (const v1::OpenTransaction& transaction : open) {
      const std::string text = OpenTransactionText(transaction) + " in topic " + topic.topic().name();
      names += (names.empty() ? "" : ", ") + text;
      if (aborted == nullptr || !aborted->insert(transaction.transaction_id()).second) continue;
      const auto done = site.Abort(transaction);
      if (!done.ok()) return done.error().Prefixed("aborting " + text);
      if (*done) host.log("aborted " + text);
    }
  }
  return names;
}

Error EndTransactions(Site& site, const std::vector<v1::Topic>& topics, const TransactionWait& options, const MirrorHost& host) {
  const MonotonicTime wait_end = host.clock.Now() + options.wait;
  std::set<int64_t> aborted;
  for (bool first = true;; first = false) {
    const MonotonicTime now = host.clock.Now();
    const auto open = CheckTransactions(site, topics, options.abort && now >= wait_end ? &aborted : nullptr, host);
    if (!open.ok() || open->empty()) return open.error();
    if (now >= wait_end + (options.abort ? options.timeout : Duration{})) {
      return MirrorRefusal("OPEN_TRANSACTIONS", "still open: " + *open + "; run the command again" +
                                                    (options.abort ? "" : ", with --abort-transactions to abort them"));
    }
    if (first && now < wait_end) host.log("waiting for " + *open);
    if (Error interrupted = host.pause(kTransactionPollPause); !interrupted.ok()) return interrupted;
  }
}

Result<std::vector<ByPartition>> StableKafkaEnds(const Link& link, const std::vector<TopicPair>& pairs, Duration wait) {
  const MonotonicTime deadline = link.host.clock.Now() + wait;
  std::vector<ByPartition> ends;
  while (ends.size() < pairs.size()) {
    const SourceTopic& topic = pairs[ends.size()].source;
    const auto offsets = link.source.ListOffsets(topic);
    if (!offsets.ok()) return offsets.error().Prefixed("source");
    if (OffsetsAreStable(*offsets)) {
      ends.push_back(HighWatermarks(*offsets));
      continue;
    }
    if (link.host.clock.Now() >= deadline) {
      return MirrorRefusal("OPEN_TRANSACTIONS", "topic " + topic.key.name + " has an open transaction in Kafka; stop its producers, " +
                                                    "wait until the transaction ends or times out, and run the command again");
    }
    if (Error interrupted = link.host.pause(kTransactionPollPause); !interrupted.ok()) return interrupted;
  }
  return ends;
}

Result<std::vector<ByPartition>> FinalSourceEnds(const Link& link, const std::vector<TopicPair>& pairs, const TransactionWait& options) {
  if (link.source_site == nullptr) return StableKafkaEnds(link, pairs, options.wait);
  std::vector<v1::Topic> topics;
  topics.reserve(pairs.size());
  for (const TopicPair& pair : pairs) topics.push_back(*pair.source_details);
  auto ends = FreezeTopics(*link.source_site, topics, options, link.host);
  if (!ends.ok()) return ends.error().Prefixed("source");
  const auto committing = [&link] { return ListCommittingTransactions(link.source_site->connection()); };
  if (Error error = AwaitCommitMarkers(committing, link.host.clock, options.timeout, link.host.pause); !error.ok())
    return error.Prefixed("source");
  return ends;
}

Error CheckPromotable(const Link& link, const TopicPair& pair, TopicAction action) {
  const std::string& name = pair.source.key.name;
  if (action != TopicAction::kCopy && action != TopicAction::kPromoting) {
    return MirrorRefusal("NOT_A_COPY", "the destination has no copy of the source's topic " + name +
                                           "; see `flotilla mirror status`, or leave the topic out of --topics");
  }
  if (const v1::CopyHole* hole = FindStoppingHole(pair.sink->copy())) {
    return MirrorRefusal("MIRROR_STOPPED", "topic " + name + " is stopped: " + StoppedText(name, *hole));
  }
  if (link.source_site != nullptr && (!pair.source_details || pair.source_details->mode() == v1::TOPIC_MODE_COPY)) {
    return MirrorRefusal("TOPIC_IS_COPY", "the source's topic " + name + " is itself a copy; promote that first, or leave out --from");
  }
  return {};
}

// For a topic that is promoted already, perhaps without its source.
Error CheckSourceRefusesWrites(const Link& link, const TopicPair& pair) {
  const Result<std::string> writes = DescribeWritesAtSource(link, pair);
  if (!writes.ok() || writes->empty()) return writes.error();
  return MirrorRefusal("TOPIC_DIVERGED",
                       "topic " + pair.source.key.name + " was promoted earlier, and " + *writes + ", or leave the topic out of --topics");
}

// All copies are read-only before the first is writable, so a failed check promotes none.
Error FreezeCopies(Site& site, std::vector<Promotion>& promotions) {
  for (Promotion& promotion : promotions) {
    v1::Topic& topic = promotion.topic;
    if (topic.copy().has_promotion()) continue;
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto frozen, site.SetMode(topic, v1::TOPIC_MODE_READ_ONLY));
    topic = frozen;
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto barrier, site.sink().Barrier(topic));
    promotion.ends = barrier;
    if (promotion.complete && !SameOffsets(promotion.ends, promotion.source_ends)) {
      return MirrorRefusal("SOURCE_CHANGED", "the end offsets of topic " + topic.topic().name() +
                                                 " differ from the source's; stop its producers, and run the command again");
    }
  }
  return {};
}

Result<GroupOffsets> SourceGroupOffsets(const Link& link, const std::vector<TopicPair>& pairs,
                                        const std::vector<std::string>& group_patterns) {
  std::vector<TopicKey> topics;
  topics.reserve(pairs.size());
  for (const TopicPair& pair : pairs) topics.push_back(pair.source.key);
  auto groups = link.source.ListGroupOffsets(group_patterns, topics);
  if (!groups.ok()) return groups.error().Prefixed("source");
  return groups;
}

// A member that joins later fails the promotion when the offsets are committed, before any copy is writable.
Error CheckGroupsAreEmpty(Site& site, const GroupOffsets& groups) {
  auto active = ListGroupsWithMembers(site.connection());
  if (!active.ok()) return active.error().Prefixed("destination");
  std::erase_if(*active, [&groups](const std::string& group) { return !groups.contains(group); });
  return active->empty() ? Error() : ActiveGroupsRefusal(*active);
}

// A running mirror may have committed older offsets after DrainSource's. It cannot any more, because the copies are read-only.
Error CommitFinalGroupOffsets(const Link& link, const std::vector<TopicPair>& pairs, const std::vector<std::string>& group_patterns) {
  if (pairs.empty()) return {};
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto groups, SourceGroupOffsets(link, pairs, group_patterns));
  for (const auto& [group, offsets] : groups) {
    const Error error = link.sink_site.sink().CommitFinalOffsets(group, offsets);
    if (error.reason() == "CONSUMER_GROUP_ACTIVE") return ActiveGroupsRefusal({group});
    if (!error.ok()) return error.Prefixed("committing the offsets of group " + group);
  }
  return {};
}

// The states in the topics of `pairs`.
Result<std::vector<SelectedQueue>> SourceQueues(const Link& link, const std::vector<TopicPair>& pairs,
                                                const std::vector<std::string>& patterns) {
  std::vector<TopicKey> keys;
  CopiedQueueTopics topics;
  for (const TopicPair& pair : pairs) {
    keys.push_back(pair.source.key);
    topics[pair.source.key.name] = {};
  }
  const auto states = link.source.ExportQueues(patterns, keys);
  if (!states.ok()) return states.error().Prefixed("source");
  std::vector<SelectedQueue> queues;
  for (const v1::QueueState& state : *states) {
    if (std::optional<SelectedQueue> selected = SelectQueueState(state, topics)) queues.push_back(std::move(*selected));
  }
  return queues;
}

// A worker that starts later fails the promotion at the import.
Error CheckQueuesAreIdle(Site& site, const std::vector<SelectedQueue>& queues) {
  if (Error error = queues.empty() ? Error() : site.sink().CheckQueuesSupported(); !error.ok()) return error;
  std::vector<std::string> active;
  for (const SelectedQueue& queue : queues) {
    const Result<bool> has_workers = QueueHasWorkers(site.connection(), queue.state.queue());
    if (!has_workers.ok()) return has_workers.error().Prefixed("destination");
    if (*has_workers) active.push_back(queue.state.queue());
  }
  return active.empty() ? Error() : ActiveQueuesRefusal(active);
}

// What could fail the promotion after the source is read-only. Returns warnings, as lines that continue the confirmation.
Result<std::string> CheckBeforeFreezing(const Link& link, const std::vector<TopicPair>& pairs, const PromoteOptions& options) {
  auto groups = SourceGroupOffsets(link, pairs, options.groups);
  if (groups.error().reason() == "UNSTABLE_OFFSET_COMMIT") groups = GroupOffsets();  // Kafka is not frozen, and DrainSource waits for them
  if (!groups.ok()) return groups.error();
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto queues, SourceQueues(link, pairs, options.groups));
  if (Error error = link.sink_site.CheckGrants(GrantsAtSink(pairs, *groups, queues)); !error.ok()) return error.Prefixed("destination");
  if (link.source_site != nullptr) {
    if (Error error = link.source_site->CheckGrants(GrantsAtSource(pairs)); !error.ok()) return error.Prefixed("source");
  }
  for (const TopicPair& pair : pairs) {  // every partition has a leader that takes this user's writes
    if (const auto ends = link.sink_site.sink().Barrier(*pair.sink); !ends.ok()) return ends.error().Prefixed("destination");
    const auto report = link.sink_site.ReadReport(*pair.sink);
    if (!report.ok()) return report.error().Prefixed("destination");
    if (Error error = CheckNoConsumerIsHidden(link, *pair.sink, report->value_or(TopicStatus()), options.groups); !error.ok()) return error;
  }
  if (Error error = CheckGroupsAreEmpty(link.sink_site, *groups); !error.ok()) return error;
  if (Error error = CheckQueuesAreIdle(link.sink_site, queues); !error.ok()) return error;
  std::string warnings;
  for (const SelectedQueue& queue : queues) {
    for (const std::string& warning : queue.warnings) warnings += "\n" + warning;
  }
  return warnings;
}

// As CommitFinalGroupOffsets. This state also has the dead jobs whose letters the source could not write any more.
Error ImportFinalQueues(const Link& link, const std::vector<TopicPair>& pairs, const std::vector<std::string>& patterns) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto queues, SourceQueues(link, pairs, patterns));
  for (const SelectedQueue& queue : queues) {
    const Error error = link.sink_site.sink().ImportFinalQueue(queue.state);
    if (error.reason() == "QUEUE_ACTIVE") return ActiveQueuesRefusal({queue.state.queue()});
    if (!error.ok()) return error.Prefixed("importing queue " + queue.state.queue());
  }
  return {};
}

// After FreezeCopies.
Result<std::vector<CopyStatus>> MakeWritable(Site& site, const std::vector<Promotion>& promotions, const MirrorHost& host) {
  std::vector<CopyStatus> promoted;
  for (const Promotion& promotion : promotions) {
    const int64_t now_ms = host.clock.WallMillis();
    const auto missing = HolesBetween(v1::COPY_HOLE_KIND_NOT_COPIED, promotion.ends, promotion.source_ends, now_ms);
    Result<v1::Topic> writable = promotion.topic;
    if (!promotion.topic.copy().has_promotion()) {
      // No value changes, so a failover does not depend on it.
      if (const Error error = site.sink().InheritSettings(promotion.topic, promotion.inherited_config); !error.ok()) {
        host.log("warning: topic " + promotion.topic.topic().name() +
                 " keeps inherited settings as its own: " + std::string(error.message()));
      }
      writable = site.SetMode(promotion.topic, v1::TOPIC_MODE_WRITABLE, [&](v1::CopyInfo* info) {
        for (const v1::CopyHole& hole : missing) AddHole(hole, info);
        MarkPromoted(promotion.ends, promotion.complete, now_ms, info);
      });
    }
    if (!writable.ok()) return writable.error();
    if (const auto barrier = site.sink().Barrier(*writable); !barrier.ok()) return barrier.error();
    CopyStatus& status = promoted.emplace_back();
    status.set_topic(writable->topic().name());
    status.set_state(mirror::v1::COPY_STATE_PROMOTED);
    *status.mutable_copy() = writable->copy();
    *status.mutable_end_offsets() = writable->copy().promotion().end_offsets();
  }
  return promoted;
}

// Copies the last records and committed offsets. Returns the copies as they are afterwards.
Result<std::vector<Promotion>> DrainSource(const Link& link, const std::vector<TopicPair>& pairs, const PromoteOptions& options) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto ends, FinalSourceEnds(link, pairs, options.transactions));
  std::vector<std::string> names;
  for (const TopicPair& pair : pairs) {
    names.push_back(pair.source.key.name);
    if (pair.sink->mode() == v1::TOPIC_MODE_COPY) continue;
    if (const auto resumed = link.sink_site.SetMode(*pair.sink, v1::TOPIC_MODE_COPY); !resumed.ok()) return resumed.error();
  }
  Mirror last_rounds(link, {.topics = names, .groups = options.groups});
  if (Error error = last_rounds.CatchUp(options.transactions.timeout, options.observe); !error.ok()) return error;

  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto listed, ListTopicPairs(link, names));
  std::vector<Promotion> promotions;
  for (size_t i = 0; i < names.size(); ++i) {
    const auto pair =
        std::find_if(listed.pairs.begin(), listed.pairs.end(), [&](const TopicPair& one) { return one.source.key == pairs[i].source.key; });
    if (pair == listed.pairs.end()) return MirrorRefusal("SOURCE_CHANGED", "the source's topic " + names[i] + " was deleted");
    if (Error error = CheckPromotable(link, *pair, DecideTopic(*pair)); !error.ok()) return error;
    const auto offsets = link.source.ListOffsets(pair->source);
    if (!offsets.ok()) return offsets.error().Prefixed("source");
    if (!SameOffsets(HighWatermarks(*offsets), ends[i])) {
      return MirrorRefusal("SOURCE_CHANGED",
                           "the source's topic " + names[i] + " still gets records; stop its producers, and run the command again");
    }
    promotions.push_back(
        {.topic = *pair->sink, .source_ends = ends[i], .complete = true, .inherited_config = pair->source.inherited_config});
  }
  return promotions;
}

std::string AgeText(int64_t time_ms, int64_t now_ms) { return std::to_string(std::max<int64_t>(0, now_ms - time_ms) / 1000) + " s ago"; }

std::string KnownLossText(const v1::Topic& topic, const std::optional<TopicStatus>& report, const ByPartition& ends, int64_t now_ms) {
  std::string text = "\n" + topic.topic().name() + ": ";
  if (!report || report->source_time_ms() == 0) {
    text += "no mirror has reported, so it is not known what is missing";
  } else {
    const ByPartition source_ends = ToVector(report->source_end_offsets());
    if (report->from_store()) text += "the object store lacks an unknown number of the newest records, and all committed offsets; ";
    text += std::to_string(OffsetsBehind(ends, source_ends)) + " offsets are known to be missing; the source was last seen " +
            AgeText(report->source_time_ms(), now_ms) + ", and later records may be missing too; committed offsets " +
            (report->offsets_time_ms() == 0 ? "were never copied" : "are from " + AgeText(report->offsets_time_ms(), now_ms));
    if (!report->offsets_problem().empty()) text += "\n  committed offsets are not current: " + report->offsets_problem();
    for (const v1::CopyHole& hole : HolesBetween(v1::COPY_HOLE_KIND_NOT_COPIED, ends, source_ends, now_ms))
      text += "\n  " + DescribeHole(hole);
  }
  for (const v1::CopyHole& hole : topic.copy().holes()) text += "\n  " + DescribeHole(hole);
  return text;
}

}  // namespace

Result<std::vector<ByPartition>> FreezeTopics(Site& site, std::vector<v1::Topic>& topics, const TransactionWait& options,
                                              const MirrorHost& host) {
  if (const auto id = site.sink().ClusterId(); !id.ok()) return id.error();
  for (v1::Topic& topic : topics) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto frozen, site.SetMode(topic, v1::TOPIC_MODE_READ_ONLY));
    topic = frozen;
    host.log("topic " + topic.topic().name() + " is read-only at the source; to undo that, run `flotilla topic set-mode " +
             topic.topic().name() + " writable` there");
  }
  std::vector<ByPartition> ends;
  for (const v1::Topic& topic : topics) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(auto barrier, site.sink().Barrier(topic));
    ends.push_back(std::move(barrier));
  }
  if (Error error = EndTransactions(site, topics, options, host); !error.ok()) return error;
  return ends;
}

Result<std::vector<CopyStatus>> PromoteWithSource(const Link& link, const PromoteOptions& options) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto listed, ListTopicPairs(link, options.topics));
  if (!listed.hidden.empty()) return listed.hidden.begin()->second;
  if (!listed.without_source.empty()) {
    return MirrorRefusal("SOURCE_CHANGED", "the source's topic " + listed.without_source.front().topic().name() +
                                               " was deleted; promote its copy without --from, or delete the copy");
  }
  std::vector<TopicPair> pairs;
  std::vector<Promotion> promotions;
  std::vector<std::string> copies;
  std::string names;
  for (const TopicPair& pair : listed.pairs) {
    copies.push_back(pair.source.key.name);
    const TopicAction action = DecideTopic(pair);
    if (action == TopicAction::kPromoted) {
      if (Error error = CheckSourceRefusesWrites(link, pair); !error.ok()) return error;
      promotions.push_back({.topic = *pair.sink});
      continue;
    }
    if (Error error = CheckPromotable(link, pair, action); !error.ok()) return error;
    pairs.push_back(pair);
    names += (names.empty() ? "" : ", ") + pair.source.key.name;
  }
  if (listed.pairs.empty()) return NothingToPromote();
  WarnOfPatternWithoutCopy(options.topics, copies, link.host);
  if (!pairs.empty()) {
    const auto warnings = CheckBeforeFreezing(link, pairs, options);
    if (!warnings.ok()) return warnings.error().Prefixed("nothing was changed");
    const std::string at_source = link.source_site != nullptr ? "read-only at the source, and " : "";
    if (Error refused = options.confirm("makes " + names + " " + at_source + "writable at the destination" + *warnings); !refused.ok())
      return refused;
    if (options.dry_run) return std::vector<CopyStatus>();
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto drained, DrainSource(link, pairs, options));
    promotions.insert(promotions.end(), drained.begin(), drained.end());
  }
  if (options.dry_run) return std::vector<CopyStatus>();
  if (Error error = FreezeCopies(link.sink_site, promotions); !error.ok()) return error;
  if (Error error = CommitFinalGroupOffsets(link, pairs, options.groups); !error.ok()) return error;
  if (Error error = ImportFinalQueues(link, pairs, options.groups); !error.ok()) return error;
  return MakeWritable(link.sink_site, promotions, link.host);
}

Result<std::vector<CopyStatus>> PromoteWithoutSource(Site& site, const PromoteOptions& options, const MirrorHost& host) {
  if (const auto id = site.sink().ClusterId(); !id.ok()) return id.error().Prefixed("destination");
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto topics, site.sink().ListTopics(options.topics));
  std::vector<Promotion> promotions;
  std::vector<std::string> copies;
  std::string losses;
  for (const v1::Topic& topic : topics) {
    if (!topic.has_copy() || topic.copy().origin().kind() == v1::COPY_ORIGIN_KIND_BACKUP) continue;
    if (topic.copy().has_promotion() && topic.mode() != v1::TOPIC_MODE_WRITABLE) {
      return MirrorRefusal("NOT_A_COPY",
                           "topic " + topic.topic().name() + " is read-only and not a copy; `flotilla topic set-mode` changes that");
    }
    copies.push_back(topic.topic().name());
    Promotion& promotion = promotions.emplace_back(Promotion{.topic = topic});
    if (topic.copy().has_promotion()) continue;
    // The report is advisory: a failover must not depend on it.
    const auto read = site.ReadReport(topic);
    const std::optional<TopicStatus> report = read.ok() ? *read : std::nullopt;
    if (report) {
      promotion.source_ends = ToVector(report->source_end_offsets());
      promotion.inherited_config.assign(report->inherited_config().begin(), report->inherited_config().end());
    }
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto offsets, site.sink().ListOffsets(topic));
    losses += KnownLossText(topic, report, HighWatermarks(offsets), host.clock.WallMillis());
  }
  if (promotions.empty()) return NothingToPromote();
  WarnOfPatternWithoutCopy(options.topics, copies, host);
  std::vector<v1::Grant> grants;
  for (const Promotion& promotion : promotions) AddGrantsToSetMode(promotion.topic.topic().name(), &grants);
  if (Error error = site.CheckGrants(grants); !error.ok()) return error.Prefixed("nothing was changed");
  if (!losses.empty()) {
    Error refused = options.confirm("makes the copies writable without the source, which may still accept writes" + losses +
                                    "\na transaction may be partly copied: one partition may have its records while another lacks them");
    if (!refused.ok()) return refused;
  }
  if (options.dry_run) return std::vector<CopyStatus>();
  if (Error error = FreezeCopies(site, promotions); !error.ok()) return error;
  return MakeWritable(site, promotions, host);
}

}  // namespace flotilla::copy
