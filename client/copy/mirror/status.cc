#include "client/copy/mirror/status.h"

#include <algorithm>
#include <utility>

#include "client/copy/mirror/hidden_consumers.h"

namespace flotilla::copy {
namespace {

Error MeasureLag(Site& site, const v1::Topic& topic, const std::optional<ByPartition>& source_ends, int64_t now_ms, CopyStatus* status) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto offsets, site.sink().ListOffsets(topic));
  const TopicStatus& report = status->report();
  LagInput input{.ends = HighWatermarks(offsets),
                 .source_ends = source_ends.value_or(ToVector(report.source_end_offsets())),
                 .last_append_times_ms = ByPartition(offsets.size()),
                 .caught_up_time_ms = report.caught_up_time_ms(),
                 .start_time_ms = topic.copy().start_time_ms(),
                 .now_ms = now_ms};
  status->mutable_end_offsets()->Assign(input.ends.begin(), input.ends.end());
  if (input.source_ends.empty() || status->state() == mirror::v1::COPY_STATE_SOURCE_DELETED) return {};
  for (size_t i = 0; i < input.ends.size(); ++i) {
    if (input.ends[i] >= ValueAt(input.source_ends, i)) continue;
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto last, site.sink().LastRecord(topic, static_cast<int32_t>(i)));
    input.last_append_times_ms[i] = last.value_or(RecordMark()).append_timestamp_ms;
  }
  status->set_lag_records(OffsetsBehind(input.ends, input.source_ends));
  if (ClearUnknownLag(status)) return {};
  const int64_t age_ms = now_ms - report.source_time_ms();
  const bool outdated = !source_ends && (status->state() != mirror::v1::COPY_STATE_COPYING || age_ms > kLagOutdatedAfterMs);
  status->set_lag_ms(std::max(LagMillis(input), outdated ? age_ms : 0));
  return {};
}

Result<std::optional<CopyStatus>> ReadTopicStatus(Site& site, const v1::Topic& topic, const std::optional<ByPartition>& source_ends,
                                                  const Clock& clock) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto report, site.ReadReport(topic));
  std::optional<CopyStatus> status = ClassifyTopic(topic, report, clock.WallMillis());
  if (!status || !topic.has_copy() || topic.copy().has_promotion()) return status;
  // One topic without a leader must not hide the others.
  if (const Error error = MeasureLag(site, topic, source_ends, clock.WallMillis(), &*status); !error.ok()) {
    if (status->state() == mirror::v1::COPY_STATE_COPYING) status->set_state(mirror::v1::COPY_STATE_FAILING);
    if (status->problem().empty()) status->set_problem(std::string(error.message()));
  }
  return status;
}

}  // namespace

std::optional<CopyStatus> ClassifyTopic(const v1::Topic& topic, const std::optional<TopicStatus>& report, int64_t now_ms) {
  const bool fresh = report && now_ms - report->report_time_ms() <= kReportStaleAfterMs;
  const bool mirrored = topic.has_copy() && topic.copy().origin().kind() != v1::COPY_ORIGIN_KIND_BACKUP;
  const bool is_copy = topic.mode() == v1::TOPIC_MODE_COPY;
  // A mirror also reports on a topic that is in its way.
  const bool in_the_way = fresh && report->state() == mirror::v1::COPY_STATE_STOPPED && report->source_time_ms() == 0 && !is_copy &&
                          report->report_time_ms() > topic.copy().promotion().time_ms();
  if (!mirrored && !in_the_way) return std::nullopt;

  CopyStatus status;
  status.set_topic(topic.topic().name());
  if (mirrored) *status.mutable_copy() = topic.copy();
  if (report) *status.mutable_report() = *report;
  const auto in_state = [&status](CopyState state, const std::string& problem) {
    status.set_state(state);
    status.set_problem(problem);
    return status;
  };
  if (in_the_way) return in_state(report->state(), report->problem());
  if (topic.copy().has_promotion()) {
    return in_state(mirror::v1::COPY_STATE_PROMOTED, fresh && report->state() == mirror::v1::COPY_STATE_PROMOTED ? report->problem() : "");
  }
  if (!is_copy) return in_state(mirror::v1::COPY_STATE_PROMOTING, "if `flotilla mirror promote` is not running, run it again");
  if (const v1::CopyHole* hole = FindStoppingHole(topic.copy())) {
    return in_state(mirror::v1::COPY_STATE_STOPPED, StoppedText(status.topic(), *hole));
  }
  if (!fresh) return in_state(mirror::v1::COPY_STATE_STALE, "no mirror has reported recently; start `flotilla mirror run`");
  if (report->offsets_time_ms() == 0 && !report->from_store() && report->offsets_problem().empty()) {
    status.mutable_report()->set_offsets_problem("not copied yet; they follow the records that the source had when the mirror started");
  }
  const auto is_accepted = [&topic](const v1::CopyHole& hole) { return IsAccepted(topic.copy(), hole); };
  if (report->state() == mirror::v1::COPY_STATE_STOPPED && std::ranges::all_of(report->pending_holes(), is_accepted)) {
    return in_state(mirror::v1::COPY_STATE_STALE, "it was stopped, and no mirror has continued yet");
  }
  return in_state(report->state(), report->problem());
}

bool NeedsAttention(const CopyStatus& status) {
  const bool settled = status.state() == mirror::v1::COPY_STATE_COPYING || status.state() == mirror::v1::COPY_STATE_SOURCE_DELETED ||
                       (status.state() == mirror::v1::COPY_STATE_PROMOTED && status.problem().empty());
  const bool offsets_fail = status.state() == mirror::v1::COPY_STATE_COPYING && !status.report().offsets_problem().empty();
  const auto& holes = status.copy().holes();
  return !settled || offsets_fail ||
         std::any_of(holes.begin(), holes.end(), [](const v1::CopyHole& hole) { return !hole.accepted() && IsAcceptable(hole); });
}

Account AccountOf(const std::vector<CopyStatus>& topics, Account account) {
  for (const CopyStatus& status : topics) {
    for (const v1::CopyHole& hole : status.copy().holes()) account.AddHole(status.topic(), hole);
  }
  return account;
}

Result<std::vector<CopyStatus>> ReadStatus(Site& site, const std::vector<std::string>& patterns, const Clock& clock) {
  if (const auto id = site.sink().ClusterId(); !id.ok()) return id.error().Prefixed("destination");
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto topics, site.sink().ListTopics(patterns));
  std::vector<CopyStatus> all;
  for (const v1::Topic& topic : topics) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto status, ReadTopicStatus(site, topic, std::nullopt, clock));
    if (status.has_value()) all.push_back(*status);
  }
  return all;
}

Result<std::vector<CopyStatus>> ReadStatus(const Link& link, const std::vector<std::string>& patterns) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto listed, ListTopicPairs(link, patterns));
  std::vector<CopyStatus> all;
  for (const TopicPair& pair : listed.pairs) {
    const TopicAction action = DecideTopic(pair);
    if (action == TopicAction::kReverse) continue;
    std::optional<ByPartition> source_ends;
    if (action == TopicAction::kCopy || action == TopicAction::kPromoting) {
      const auto offsets = link.source.ListOffsets(pair.source);
      if (!offsets.ok()) return offsets.error().Prefixed("source");
      source_ends = HighWatermarks(*offsets);
    }
    Result<std::optional<CopyStatus>> found = std::optional<CopyStatus>();
    if (pair.sink) found = ReadTopicStatus(link.sink_site, *pair.sink, source_ends, link.host.clock);
    if (!found.ok()) return found.error();
    if (!found->has_value() && patterns.empty()) continue;
    CopyStatus& status = all.emplace_back(found->value_or(CopyStatus()));
    status.set_topic(pair.source.key.name);
    if (action == TopicAction::kCopy && (status.report().offsets_problem().empty() || status.report().offsets_time_ms() == 0)) {
      const Error hidden = CheckNoConsumerIsHidden(link, *pair.sink, status.report(), {});
      if (!hidden.ok()) status.mutable_report()->set_offsets_problem(std::string(hidden.message()));
    }
    if (source_ends || status.state() == mirror::v1::COPY_STATE_STOPPED) continue;
    if (action == TopicAction::kPromoted) {
      FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::string writes, DescribeWritesAtSource(link, pair));
      status.set_problem(writes);
      continue;
    }
    status.set_state(pair.sink ? mirror::v1::COPY_STATE_STOPPED : mirror::v1::COPY_STATE_STALE);
    status.set_problem("the destination has no copy of this source topic");
  }
  for (const v1::Topic& topic : listed.without_source) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(auto found, ReadTopicStatus(link.sink_site, topic, std::nullopt, link.host.clock));
    if (!found.has_value()) continue;
    CopyStatus& status = all.emplace_back(std::move(*found));
    const auto hidden = listed.hidden.find(status.topic());
    const bool deleted = hidden == listed.hidden.end();
    status.set_state(deleted ? mirror::v1::COPY_STATE_SOURCE_DELETED : mirror::v1::COPY_STATE_FAILING);
    status.set_problem(deleted ? "the source topic was deleted; the copy stays" : std::string(hidden->second.message()));
  }
  std::sort(all.begin(), all.end(), [](const CopyStatus& one, const CopyStatus& other) { return one.topic() < other.topic(); });
  return all;
}

}  // namespace flotilla::copy
