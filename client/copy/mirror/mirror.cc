#include "client/copy/mirror/mirror.h"

#include <algorithm>
#include <chrono>
#include <set>
#include <utility>

#include "client/copy/patterns.h"

namespace flotilla::copy {
namespace {

constexpr Duration kCatchUpRoundPause = std::chrono::milliseconds(100);
// Each report is a replicated write. An unchanged one is repeated less often the more topics there are.
constexpr Duration kReportPausePerTopic = std::chrono::milliseconds(20);
constexpr Duration kReportPauseMax = std::chrono::seconds(30);
// An open transaction that holds back the committed offsets for longer is reported.
constexpr int64_t kTransactionReportedAfterMs = 10'000;

template <typename Names>
std::string MirrorNameList(const Names& names) {
  std::string text;
  for (const std::string& name : names) text += (text.empty() ? "" : ",") + name;
  return text;
}

std::string ConflictText(const v1::Topic& topic) {
  const std::string& name = topic.topic().name();
  if (topic.mode() != v1::TOPIC_MODE_COPY) {
    return "the destination has a topic of this name that is not a copy; delete that topic, or leave it out of --topics";
  }
  return "the destination has a copy from another origin, cluster " + topic.copy().origin().cluster_id() +
         "; check --from, or replace the copy with `flotilla mirror resolve --to DESTINATION --topics " + name + " --recopy`";
}

// Whether a name stands for another topic now.
bool AnyTopicWasRecreated(const std::vector<TopicKey>& before, const std::vector<TopicKey>& now) {
  std::map<std::string, std::string> ids;
  for (const TopicKey& topic : before) ids[topic.name] = topic.id;
  return std::any_of(now.begin(), now.end(),
                     [&ids](const TopicKey& topic) { return ids.contains(topic.name) && ids.at(topic.name) != topic.id; });
}

// Empty: nothing was skipped.
std::string SkippedConsumersText(const MirrorState& state) {
  std::string text;
  if (!state.active_groups.empty()) text = "skipped for groups with members at the destination: " + MirrorNameList(state.active_groups);
  if (state.active_queues.empty()) return text;
  return text + (text.empty() ? "" : "; ") + "skipped for queues with workers at the destination: " + MirrorNameList(state.active_queues);
}

Error IncompleteCopyRefusal(const MirrorState& state) {
  if (!state.diverging_topics.empty()) {
    return MirrorRefusal("TOPIC_DIVERGED",
                         "these topics are promoted, and take writes at the source too: " + MirrorNameList(state.diverging_topics));
  }
  if (!state.active_groups.empty()) return ActiveGroupsRefusal(state.active_groups);
  return state.active_queues.empty() ? Error() : ActiveQueuesRefusal(state.active_queues);
}

}  // namespace

bool IsMisconfiguration(const Error& error) {
  using client::ErrorCode;
  return error.code() == ErrorCode::kInvalidArgument || error.code() == ErrorCode::kPermissionDenied ||
         error.code() == ErrorCode::kUnauthenticated || error.code() == ErrorCode::kUnimplemented || error.reason() == "UNSUPPORTED";
}

Mirror::Mirror(const Link& link, MirrorOptions options)
    : link_(link),
      options_(std::move(options)),
      reader_(link.source.NewReader()),
      writer_(link.sink_site.sink().NewWriter()),
      engine_(*reader_, *writer_, link.host.clock, {.bytes_per_second = options_.bytes_per_second}),
      queues_(options_.topics),
      engine_thread_([this] {
        while (!stopping_) engine_.Step();
      }) {}

Mirror::~Mirror() {
  stopping_ = true;
  engine_thread_.join();
}

const MirrorState& Mirror::Round() {
  state_.error = {};
  const auto note = [this](const Error& error) {
    if (state_.error.ok()) state_.error = error;
  };
  // The offsets are read before the topics are listed. So the watermarks cover every topic and partition that a group had written by then.
  const int64_t read_time_ms = link_.host.clock.WallMillis();
  std::optional<ConsumerStates> offsets;
  Error offsets_error;
  if (source_topics_ && !offsets_.has_snapshot()) {
    auto read = ReadConsumerStates(*source_topics_);
    if (read.ok()) offsets = std::move(*read);
    else offsets_error = read.error();
  }

  const Error link_error = FollowTopics();
  if (const Error interrupted = link_.host.pause({}); !interrupted.ok()) {
    state_.error = interrupted;
    return state_;
  }
  if (state_.connected || !IsMisconfiguration(link_error)) LogChange("listing topics", std::string(link_error.message()), &link_problem_);
  note(link_error);
  if (link_error.ok()) {
    if (offsets_error.ok()) offsets_error = FollowOffsets(std::move(offsets), read_time_ms);
    if (!offsets_error.ok()) LogChange("committed offsets", std::string(offsets_error.message()), &offsets_problem_);
    note(offsets_error);
    const Error access_error = options_.access ? FollowAccess() : Error();
    LogChange("access", std::string(access_error.message()), &access_problem_);
    note(access_error);
  }
  const Error report_error = Report(/*current=*/link_error.ok(), /*all=*/false);
  LogChange("storing the status", std::string(report_error.message()), &report_problem_);
  note(report_error);
  return state_;
}

Result<Mirror::ConsumerStates> Mirror::ReadConsumerStates(const std::vector<TopicKey>& topics) {
  if (topics.empty()) return ConsumerStates();
  auto offsets = link_.source.ListGroupOffsets(options_.groups, topics);
  if (!offsets.ok()) return offsets.error().Prefixed("reading committed offsets");
  auto queues = link_.source.ExportQueues(options_.groups, topics);
  if (!queues.ok()) return queues.error().Prefixed("reading queues");
  return ConsumerStates{.offsets = std::move(*offsets), .queues = std::move(*queues), .topics = topics};
}

// The errors of single topics go to `state_`.
Error Mirror::FollowTopics() {
  const auto listed = ListTopicPairs(link_, options_.topics);
  if (!listed.ok()) {
    source_topics_.reset();
    for (auto& [name, entry] : entries_) {
      if (entry.state != mirror::v1::COPY_STATE_COPYING && entry.state != mirror::v1::COPY_STATE_FAILING) continue;
      entry.state = mirror::v1::COPY_STATE_FAILING;
      entry.problem = listed.error().message();
    }
    return listed.error();
  }
  state_.connected = true;
  source_cluster_id_ = listed->source_cluster_id;
  std::vector<TopicKey> keys;
  std::set<std::string> names;
  for (const TopicPair& pair : listed->pairs) {
    const std::string& name = pair.source.key.name;
    keys.push_back(pair.source.key);
    names.insert(name);
    Entry& entry = entries_[name];
    if (Error interrupted = link_.host.pause({}); !interrupted.ok()) return interrupted;
    const Error error = FollowTopic(pair, entry);
    if (error.ok()) continue;
    SetState(name, entry, mirror::v1::COPY_STATE_FAILING, std::string(error.message()));
    if (state_.error.ok()) state_.error = error.Prefixed("topic " + name);
  }
  WarnOfUnmatchedPattern(options_.topics, {names.begin(), names.end()}, "topic", &unmatched_topics_);
  for (const v1::Topic& topic : listed->without_source) {
    if (topic.mode() != v1::TOPIC_MODE_COPY) continue;
    const std::string& name = topic.topic().name();
    names.insert(name);
    Entry& entry = entries_[name];
    entry.sink = topic;
    if (!OpenCopier(entry).ok()) continue;
    entry.copier->StopJobs();
    const auto hidden = listed->hidden.find(name);
    if (hidden == listed->hidden.end()) {
      SetState(name, entry, mirror::v1::COPY_STATE_SOURCE_DELETED, "the source topic was deleted; the copy stays");
      continue;
    }
    SetState(name, entry, mirror::v1::COPY_STATE_FAILING, std::string(hidden->second.message()));
    if (state_.error.ok()) state_.error = hidden->second.Prefixed("topic " + name);
  }
  std::erase_if(entries_, [&names](const auto& entry) { return !names.contains(entry.first); });
  source_topics_ = std::move(keys);
  return {};
}

Error Mirror::FollowTopic(const TopicPair& pair, Entry& entry) {
  const std::string& name = pair.source.key.name;
  const TopicAction action = DecideTopic(pair);
  entry.sink = pair.sink;
  if (action != TopicAction::kCopy && action != TopicAction::kRecreated) entry.copier.reset();
  switch (action) {
    case TopicAction::kCreate: {
      const auto created = CreateCopyOf(link_, pair, options_.replication_factor);
      if (!created.ok()) return created.error().Prefixed("creating the copy");
      link_.host.log("created a copy topic=" + name + " partitions=" + std::to_string(created->partition_count()));
      const auto tiering = pair.source.config.find("tiering");
      if (tiering != pair.source.config.end() && tiering->second != "off" && !created->config().contains("tiering")) {
        link_.host.log("warning: the destination has no object store, so it keeps all records of tiered topic " + name + " on its disks");
      }
      entry.sink = *created;
      return CopyTopic(pair, entry);
    }
    case TopicAction::kCopy:
    case TopicAction::kRecreated: return CopyTopic(pair, entry);
    case TopicAction::kFailback: return TryFailback(pair, entry);
    case TopicAction::kPromoting: SetState(name, entry, mirror::v1::COPY_STATE_PROMOTING, ""); break;
    case TopicAction::kPromoted: {
      const Result<std::string> writes = DescribeWritesAtSource(link_, pair);
      SetState(name, entry, mirror::v1::COPY_STATE_PROMOTED, writes.ok() ? *writes : std::string(writes.error().message()));
      break;
    }
    case TopicAction::kReverse: SetState(name, entry, mirror::v1::COPY_STATE_UNSPECIFIED, ""); break;
    case TopicAction::kConflict: SetState(name, entry, mirror::v1::COPY_STATE_STOPPED, ConflictText(*pair.sink)); break;
  }
  return {};
}

Error Mirror::OpenCopier(Entry& entry) {
  if (entry.copier && entry.copier->Serves(*entry.sink)) return {};
  entry.copier.reset();
  const auto last = link_.sink_site.ReadReport(*entry.sink);
  if (!last.ok()) return last.error().Prefixed("reading the status");
  const TopicStatus report = last->value_or(TopicStatus());
  entry.copier = std::make_unique<TopicCopier>(link_, engine_, state_.copied, *entry.sink, report, options_.skips_losses);
  entry.offsets_time_ms = report.offsets_time_ms();
  entry.consumers = StoredConsumers(report, options_.groups);
  entry.reported_at.reset();
  return {};
}

Error Mirror::CopyTopic(const TopicPair& pair, Entry& entry) {
  if (Error error = OpenCopier(entry); !error.ok()) return error;
  TopicCopier& copier = *entry.copier;
  if (DecideTopic(pair) == TopicAction::kRecreated) {
    copier.StopJobs();
    v1::CopyHole recreated;
    recreated.set_kind(v1::COPY_HOLE_KIND_RECREATED);
    recreated.set_partition(-1);
    const v1::CopyHole* stored = FindStoppingHole(copier.topic().copy());
    const bool is_new = stored == nullptr || IsAcceptable(*stored);
    if (Error error = is_new ? copier.RecordHoles({recreated}, /*compacted=*/false) : Error(); !error.ok()) return error;
  } else if (Error error = copier.Round(pair.source, HolesToInherit(pair), *entry.sink); !error.ok()) {
    return error;
  }
  const std::string& name = pair.source.key.name;
  if (const v1::CopyHole* hole = FindStoppingHole(copier.topic().copy())) {
    SetState(name, entry, mirror::v1::COPY_STATE_STOPPED, StoppedText(name, *hole));
  } else if (const std::vector<v1::CopyHole> pending = copier.PendingHoles(); !pending.empty()) {
    const std::string place = link_.source.PlaceOf(pair.source.key, pending.front());
    SetState(name, entry, mirror::v1::COPY_STATE_STOPPED, PendingText(name, pending.front(), place));
  } else {
    SetState(name, entry, mirror::v1::COPY_STATE_COPYING, "");
  }
  return {};
}

Error Mirror::TryFailback(const TopicPair& pair, Entry& entry) {
  const std::string& name = pair.source.key.name;
  const v1::Topic& old = *pair.sink;
  if (old.mode() == v1::TOPIC_MODE_READ_ONLY && entry.refused_failback_version != old.mode_version()) {
    const auto ends = link_.sink_site.sink().Barrier(old);
    if (!ends.ok()) return ends.error().Prefixed("destination");
    if (CanFailBackInPlace(pair.source_details->copy(), *ends)) {
      const auto changed = link_.sink_site.sink().SetMode(old, v1::TOPIC_MODE_COPY, FailbackInfo(pair, link_.host.clock.WallMillis()));
      if (!changed.ok()) return changed.error().Prefixed("destination");
      link_.host.log("continuing in place as a copy of the promoted topic topic=" + name);
      entry.sink = *changed;
      return CopyTopic(pair, entry);
    }
    entry.refused_failback_version = old.mode_version();
  }
  SetState(name, entry, mirror::v1::COPY_STATE_STOPPED,
           "the destination may have records that the promoted topic lacks; run `flotilla mirror resolve --topics " + name +
               " --failback --save PLACE` with the same --from and --to");
  return {};
}

void Mirror::SetState(const std::string& name, Entry& entry, CopyState state, const std::string& problem) const {
  if (entry.state == state && entry.problem == problem) return;
  entry.state = state;
  entry.problem = problem;
  if (state != mirror::v1::COPY_STATE_UNSPECIFIED)
    link_.host.log(StateText(state) + " topic=" + name + (problem.empty() ? "" : ": " + problem));
}

Error Mirror::FollowOffsets(std::optional<ConsumerStates> read, int64_t read_time_ms) {
  if (read) {
    std::vector<std::string> names;
    for (const auto& [group, committed] : read->offsets) names.push_back(group);
    for (const v1::QueueState& queue : read->queues) names.push_back(queue.queue());
    WarnOfUnmatchedPattern(options_.groups, names, "group with committed offsets, and no queue, in these topics", &unmatched_groups_);
    hidden_consumer_error_ = FollowConsumerNames(*read);
  }
  CopyPositions positions;
  std::vector<TopicKey> copies;
  for (const auto& [name, entry] : entries_) {
    const bool stopped = entry.state == mirror::v1::COPY_STATE_STOPPED;
    if (!stopped && entry.state != mirror::v1::COPY_STATE_COPYING && entry.state != mirror::v1::COPY_STATE_FAILING) continue;
    const std::optional<CopyPosition> position = entry.copier && !stopped ? entry.copier->position() : std::nullopt;
    if (!position) {
      LogChange("committed offsets", "held back by topic " + name + ", which is " + StateText(entry.state), &offsets_problem_);
      return {};
    }
    positions[name] = *position;
    copies.push_back(KeyOf(entry.copier->topic()));
  }
  if (read) TakeSnapshot(std::move(*read), read_time_ms, positions);
  Sink& sink = link_.sink_site.sink();
  const auto read_held = [&] { return link_.sink_site.source().ListGroupOffsets(options_.groups, copies); };
  const auto result = offsets_.CommitIfReached(positions, read_held, std::bind_front(&Sink::CommitOffsets, &sink));
  if (!result) {
    const std::string topic = offsets_.FindTopicWithOpenTransaction(positions, read_time_ms - kTransactionReportedAfterMs);
    if (!topic.empty()) LogChange("committed offsets", "held back by an open transaction in topic " + topic, &offsets_problem_);
    return {};
  }
  Error queue_error = ImportQueues(positions, copies);
  if (!result->error.ok()) return result->error;
  if (!queue_error.ok()) return queue_error;
  if (!hidden_consumer_error_.ok()) return hidden_consumer_error_;
  state_.offsets_time_ms = result->read_time_ms;
  state_.active_groups = result->active_groups;
  LogChange("committed offsets", SkippedConsumersText(state_), &offsets_problem_);
  for (const auto& [name, position] : positions) entries_[name].offsets_time_ms = result->read_time_ms;
  return {};
}

Error Mirror::FollowConsumerNames(const ConsumerStates& read) {
  std::map<std::string, ConsumerNames> listed = ConsumersByTopic(read.offsets, read.queues);
  Error first;
  for (const TopicKey& topic : read.topics) {
    const auto found = entries_.find(topic.name);
    if (found == entries_.end() || !found->second.copier) continue;
    Entry& entry = found->second;
    const Error error = FindHiddenConsumers(link_, KeyOf(entry.copier->topic()), entry.consumers, &listed[topic.name]);
    entry.consumers = std::move(listed[topic.name]);
    if (first.ok()) first = error;
  }
  return first;
}

void Mirror::TakeSnapshot(ConsumerStates read, int64_t read_time_ms, const CopyPositions& positions) {
  // A queue's state has only the names of topics, so it may be that of the earlier topic. The next round reads it again.
  if (!source_topics_ || AnyTopicWasRecreated(read.topics, *source_topics_)) return;
  offsets_.TakeSnapshot(std::move(read.offsets), read_time_ms, positions);
  queues_.TakeSnapshot(std::move(read.queues), positions);
}

Error Mirror::ImportQueues(const CopyPositions& positions, const std::vector<TopicKey>& copies) {
  const Result<QueueStates> held = queues_.has_states() ? link_.sink_site.source().ExportQueues(options_.groups, copies) : QueueStates();
  if (!held.ok()) return held.error().Prefixed("destination");
  const QueueImportResult result = queues_.ImportSnapshot(positions, *held, std::bind_front(&Sink::ImportQueue, &link_.sink_site.sink()));
  for (const std::string& warning : result.warnings) {
    if (!queue_warnings_.contains(warning)) link_.host.log(warning);
  }
  queue_warnings_ = std::set<std::string>(result.warnings.begin(), result.warnings.end());
  state_.active_queues = result.active_queues;
  return result.error;
}

Error Mirror::FollowAccess() {
  const auto at_source = link_.source.ExportAccess(access_fingerprint_);
  if (!at_source.ok()) return at_source.error().Prefixed("exporting users from the source");
  const auto rules = link_.sink_site.sink().AddCertificateRules(at_source->certificate_rules);
  if (!rules.ok()) return rules.error().Prefixed("adding certificate rules");
  if (!rules->empty()) link_.host.log("added certificate rules=" + MirrorNameList(*rules));
  if (at_source->fingerprint == access_fingerprint_) return {};
  const auto at_sink = link_.sink_site.source().ExportAccess("");
  if (!at_sink.ok()) return at_sink.error().Prefixed("listing the users of the destination");
  const AccessChanges changes = PlanAccess(source_cluster_id_, at_source->subjects, at_sink->subjects, at_sink->administrators);
  const auto imported = link_.sink_site.sink().ImportAccess(changes.request);
  if (!imported.ok()) return imported.error().Prefixed("importing users");
  access_fingerprint_ = at_source->fingerprint;
  link_.host.log("copied access changed=" + MirrorNameList(imported->changed_subjects()) + " skipped=" +
                 MirrorNameList(imported->skipped_subjects()) + " only_at_destination=" + MirrorNameList(changes.only_at_sink) +
                 " kept_administrators=" + MirrorNameList(changes.kept_administrators));
  return {};
}

Error Mirror::Report(bool current, bool all) {
  const MonotonicTime now = link_.host.clock.Now();
  const Duration pause = std::min<Duration>(kReportPauseMax, kReportPausePerTopic * static_cast<int64_t>(entries_.size()));
  Error error;
  state_.topics.clear();
  state_.diverging_topics.clear();
  for (auto& [name, entry] : entries_) {
    if (entry.state == mirror::v1::COPY_STATE_UNSPECIFIED) continue;
    CopyStatus& status = state_.topics.emplace_back();
    status.set_topic(name);
    status.set_state(entry.state);
    status.set_problem(entry.problem);
    const bool promoted = entry.state == mirror::v1::COPY_STATE_PROMOTED;
    if (promoted && !entry.problem.empty()) state_.diverging_topics.push_back(name);
    // A promoted topic gets a report only while it has a problem, and one more afterwards.
    const bool settled = promoted && entry.problem.empty() && !std::exchange(entry.reported_promoted_problem, false);
    if (promoted && !entry.problem.empty()) entry.reported_promoted_problem = true;
    if (entry.state == mirror::v1::COPY_STATE_PROMOTING || settled) continue;
    if (entry.copier) entry.copier->Describe(current, &status);
    if (entry.state == mirror::v1::COPY_STATE_SOURCE_DELETED) status.clear_lag_ms();
    TopicStatus& report = *status.mutable_report();
    report.set_report_time_ms(std::max(link_.host.clock.WallMillis(), status.copy().start_time_ms()));
    report.set_mirror(link_.host.name);
    report.set_state(entry.state);
    report.set_problem(entry.problem);
    report.set_offsets_time_ms(link_.from_store() ? 0 : entry.offsets_time_ms);
    report.set_offsets_problem(offsets_problem_);
    if (entry.copier) StoreConsumers(entry.consumers, &report);

    // Without a copier, a report on a copy would erase what its own mirror has stored.
    if (!entry.sink || (!entry.copier && entry.sink->mode() == v1::TOPIC_MODE_COPY) || !error.ok()) continue;
    const std::string problems = entry.problem + "\n" + offsets_problem_ + (entry.offsets_time_ms == 0 ? "" : "\n");
    if (!all && entry.reported_at && now - *entry.reported_at < pause && problems == entry.reported_problems) continue;
    error = link_.sink_site.WriteReport(*entry.sink, report);
    if (!error.ok()) continue;
    entry.reported_at = now;
    entry.reported_problems = problems;
  }
  return error.ok() ? error : error.Prefixed("destination");
}

void Mirror::LogChange(const std::string& subject, const std::string& problem, std::string* logged) const {
  if (problem == *logged) return;
  *logged = problem;
  link_.host.log(subject + ": " + (problem.empty() ? "working again" : problem));
}

// Not an error: the topic or the group may be created later.
void Mirror::WarnOfUnmatchedPattern(const std::vector<std::string>& patterns, const std::vector<std::string>& names,
                                    const std::string& noun, std::string* logged) const {
  const std::string pattern = FirstPatternWithoutMatch(patterns, names);
  if (std::exchange(*logged, pattern) == pattern || pattern.empty()) return;
  link_.host.log("warning: '" + pattern + "' matches no " + noun + " at the source; check the pattern and this user's grants");
}

Error Mirror::CatchUp(Duration timeout, const Observer& observe) {
  const int64_t start_ms = link_.host.clock.WallMillis();
  MonotonicTime progress_at = link_.host.clock.Now();
  while (true) {
    const int64_t offsets_before = state_.copied.offsets;
    Round();
    observe(state_);
    std::vector<std::string> stopped;
    bool caught_up = true;
    for (const CopyStatus& topic : state_.topics) {
      if (topic.state() == mirror::v1::COPY_STATE_STOPPED) stopped.push_back(topic.topic());
      if (topic.state() == mirror::v1::COPY_STATE_COPYING && topic.report().caught_up_time_ms() < start_ms) caught_up = false;
      if (!topic.report().pending_holes().empty() && state_.copied.offsets > offsets_before) caught_up = false;  // its other partitions
    }
    if (state_.error.ok() && (stopped.empty() ? state_.offsets_time_ms != 0 : caught_up)) {
      if (Error error = Report(/*current=*/true, /*all=*/true); !error.ok()) return error;
      if (stopped.empty()) return IncompleteCopyRefusal(state_);
      return MirrorRefusal("MIRROR_STOPPED", "these topics are stopped, and hold back all committed offsets: " + MirrorNameList(stopped));
    }
    const MonotonicTime now = link_.host.clock.Now();
    if (state_.error.ok() || state_.copied.offsets > offsets_before) progress_at = now;
    if (IsMisconfiguration(state_.error) || (!state_.error.ok() && (!state_.connected || now - progress_at > timeout))) return state_.error;
    if (Error interrupted = link_.host.pause(kCatchUpRoundPause); !interrupted.ok()) return interrupted;
  }
}

}  // namespace flotilla::copy
