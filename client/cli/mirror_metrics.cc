#include "client/cli/mirror_metrics.h"

#include <algorithm>
#include <array>
#include <utility>

#include "client/copy/mirror/status.h"

namespace flotilla::cli {
namespace {

constexpr std::array<std::pair<v1::CopyHoleKind, const char*>, 7> kMirrorHoleLabels = {
    {{v1::COPY_HOLE_KIND_TRIMMED, "trimmed"},
     {v1::COPY_HOLE_KIND_MISSED_TOMBSTONES, "missed_tombstones"},
     {v1::COPY_HOLE_KIND_RECREATED, "recreated"},
     {v1::COPY_HOLE_KIND_DIVERGED, "diverged"},
     {v1::COPY_HOLE_KIND_MISSING, "missing"},
     {v1::COPY_HOLE_KIND_DAMAGED, "damaged"},
     {v1::COPY_HOLE_KIND_NOT_REPRESENTABLE, "not_representable"}}};

double MirrorSeconds(int64_t ms) { return static_cast<double>(ms) / 1000; }

void CollectMirrorHoles(const copy::CopyStatus& topic, http::MetricWriter& writer) {
  for (const auto& [kind, label] : kMirrorHoleLabels) {
    int64_t holes = 0;
    int64_t offsets = 0;
    for (const v1::CopyHole& hole : topic.copy().holes()) {
      if (hole.kind() != kind || hole.accepted()) continue;
      ++holes;
      offsets += hole.offset_count();
    }
    writer.Gauge("flotilla_mirror_holes", "Holes of the copy that are not accepted.", {{"topic", topic.topic()}, {"kind", label}},
                 static_cast<double>(holes));
    if (kind != v1::COPY_HOLE_KIND_TRIMMED) continue;
    writer.Gauge("flotilla_mirror_trimmed_offsets",
                 "Offsets that the source deleted before they were copied, in holes that are not accepted.", {{"topic", topic.topic()}},
                 static_cast<double>(offsets));
  }
}

void CollectMirrorTopic(const copy::CopyStatus& topic, int64_t extra_lag_ms, http::MetricWriter& writer) {
  const http::Labels labels = {{"topic", topic.topic()}};
  writer.Gauge("flotilla_mirror_stopped", "1 if the topic is not copied until an operator decides.", labels,
               topic.state() == mirror::v1::COPY_STATE_STOPPED ? 1 : 0);
  CollectMirrorHoles(topic, writer);
  if (topic.state() == mirror::v1::COPY_STATE_SOURCE_DELETED) return;
  if (topic.has_lag_records()) {
    writer.Gauge("flotilla_mirror_lag_records", "Offsets between the end of the copy and the source's last known high watermarks.", labels,
                 static_cast<double>(topic.lag_records()));
  }
  if (topic.has_lag_ms()) {
    writer.Gauge("flotilla_mirror_lag_seconds", "An upper bound on the age of the oldest record that is not copied.", labels,
                 MirrorSeconds(topic.lag_ms() + extra_lag_ms));
  }
}

}  // namespace

void MirrorMetrics::Publish(const copy::MirrorState& state) {
  const std::lock_guard lock(mutex_);
  state_ = state;
  publish_time_ms_ = clock_.WallMillis();
}

void MirrorMetrics::Collect(http::MetricWriter& writer) {
  const std::lock_guard lock(mutex_);
  writer.Counter("flotilla_mirror_records_total", "Records that this process has copied.", {}, static_cast<double>(state_.copied.records));
  writer.Counter("flotilla_mirror_bytes_total", "Bytes that this process has copied, as stored.", {},
                 static_cast<double>(state_.copied.bytes));
  writer.Gauge("flotilla_mirror_failing", "1 if the last round had an error, or a promoted topic takes writes at the source too.", {},
               state_.error.ok() && state_.diverging_topics.empty() ? 0 : 1);
  writer.Gauge("flotilla_mirror_offsets_timestamp_seconds",
               "When the committed offsets that were copied last had been read; before the first copy, when the process started.", {},
               MirrorSeconds(std::max(state_.offsets_time_ms, start_time_ms_)));
  writer.Gauge("flotilla_mirror_skipped_groups", "Groups whose offsets are not copied, because they have members at the destination.", {},
               static_cast<double>(state_.active_groups.size()));
  writer.Gauge("flotilla_mirror_skipped_queues", "Queues whose state is not copied, because they have workers at the destination.", {},
               static_cast<double>(state_.active_queues.size()));
  const int64_t age_ms = clock_.WallMillis() - publish_time_ms_;  // a round may be waiting for a timeout
  for (const copy::CopyStatus& topic : state_.topics) {
    if (topic.has_report()) CollectMirrorTopic(topic, age_ms > copy::kLagOutdatedAfterMs ? age_ms : 0, writer);
  }
}

}  // namespace flotilla::cli
