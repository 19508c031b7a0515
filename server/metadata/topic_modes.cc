#include "server/metadata/topic_modes.h"

#include <memory>
#include <utility>

#include "server/errors/refusal.h"
#include "server/feature_levels.h"
#include "server/metadata/compacted_topics.h"
#include "server/metadata/config_schema.h"
#include "server/metadata/limits.h"
#include "server/metadata/replay.h"
#include "server/metadata/request_memory.h"

namespace flotilla::metadata {
namespace {

Status CheckCopyInfoBytes(const EncodedCopyInfo& info) {
  if (info.copy.size() <= limits::kCopyInfoBytesMax) return {};
  return OverLimit("copy",
                   "copy takes " + std::to_string(info.copy.size()) + " bytes; the limit is " + std::to_string(limits::kCopyInfoBytesMax),
                   info.copy.size(), limits::kCopyInfoBytesMax);
}

Status CheckModeVersion(const Topic& topic, int64_t expected) {
  const uint64_t actual = ModeStateOf(topic).version;
  if (std::cmp_equal(expected, actual)) return {};
  return Refuse(Refusal::kVersionMismatch, "the mode version of topic " + Quoted(topic.name) + " is " + std::to_string(actual) + ", not " +
                                               std::to_string(expected) + " as expected; read it again and retry")
      .With("expected", std::to_string(expected))
      .With("actual", actual);
}

// No coordinator issues a revision each microsecond. So the time is larger than every fencing token and revision of the copy's origin, even
// if the origin keeps running.
void RaiseRevisionMin(const Image& image, int64_t now_ms, Decision* decision) {
  if (image.feature_level() < feature::kRevisionMin.level) return;
  const int64_t now_us = now_ms * 1000;
  if (now_us <= IntegerOf(EffectiveSetting(image, "revision_min"))) return;
  record::ConfigChanged& change = *decision->records.emplace_back().mutable_config_changed();
  change.set_config_version(image.cluster_config_version + 1);
  record::ConfigEntry& entry = *change.add_set();
  entry.set_name("revision_min");
  entry.set_value(std::to_string(now_us));
}

Result<Decision> ChangeTopicMode(const SetTopicMode& request, const Image& image, int64_t now_ms) {
  FLOTILLA_RETURN_IF_ERROR(CheckLevel("a topic's mode", feature::kCopies.level, image));
  FLOTILLA_ASSIGN_OR_RETURN(const Topic* selected, SelectTopic(request.topic, image));
  const Topic& topic = *selected;
  FLOTILLA_RETURN_IF_ERROR(CheckModeVersion(topic, request.expected_version));
  const ModeState& before = ModeStateOf(topic);
  ModeState after = before;
  after.mode = request.mode;
  if (request.copy) {
    FLOTILLA_RETURN_IF_ERROR(CheckCopyInfoBytes(*request.copy));
    after.copy = request.copy->copy;
    after.origin = request.copy->origin;
  }
  if (after.mode == TopicMode::kCopy && after.copy.empty()) {
    return WrongField("copy", "topic " + Quoted(topic.name) + " has no origin to be a copy of; set copy");
  }
  Decision decision{.records = {}, .outcome = {.topic = topic.id, .config_version = topic.config_version}};
  decision.outcome.repeated = after.mode == before.mode && after.copy == before.copy;
  if (decision.outcome.repeated) return decision;
  if (after.mode != before.mode || after.origin != before.origin) ++after.epoch;
  ++after.version;
  // A promotion is stored in the CopyInfo.
  const bool promotes = after.mode == TopicMode::kWritable && before.mode != TopicMode::kWritable && after.copy != before.copy;
  if (promotes) RaiseRevisionMin(image, now_ms, &decision);
  decision.records.push_back(RecordOfMode(topic.id, after));
  return decision;
}

}  // namespace

const ModeState& ModeStateOf(const Topic& topic) {
  static const ModeState kNeverSet;
  return topic.mode == nullptr ? kNeverSet : *topic.mode;
}

Record RecordOfMode(const Uuid& topic, const ModeState& state) {
  Record out;
  record::TopicModeChanged& change = *out.mutable_topic_mode_changed();
  change.set_topic_id(std::string(topic.bytes()));
  change.set_mode(static_cast<uint32_t>(state.mode));
  change.set_mode_epoch(state.epoch);
  change.set_mode_version(state.version);
  change.set_copy(state.copy);
  change.set_origin(state.origin);
  return out;
}

Result<Record> RecordOfNewCopy(const Uuid& topic, const EncodedCopyInfo& copy, const Image& image) {
  FLOTILLA_RETURN_IF_ERROR(CheckLevel("a copy of a topic", feature::kCopies.level, image));
  FLOTILLA_RETURN_IF_ERROR(CheckCopyInfoBytes(copy));
  return RecordOfMode(topic, {.mode = TopicMode::kCopy, .epoch = 1, .version = 1, .copy = copy.copy, .origin = copy.origin});
}

Result<Decision> DecideTopicMode(const SetTopicMode& request, const Image& image, const Context& context) {
  Fingerprint fingerprint("set_topic_mode");
  fingerprint.Add(request.topic.name).Add(request.topic.id.bytes());
  fingerprint.Add(static_cast<uint64_t>(request.mode)).Add(static_cast<uint64_t>(request.expected_version));
  if (request.copy) fingerprint.Add(request.copy->copy);
  return DecideOnce({request.tag, fingerprint.value()}, image, context, [&] { return ChangeTopicMode(request, image, context.now_ms); });
}

Status ImageBuilder::Add(const record::TopicModeChanged& record) {
  const OpenTopic* open = Open(record.topic_id());
  if (open == nullptr) return Status(Reason::kReplicaFaulted, "the topic does not exist");
  if (record.mode() == 0 || record.mode() > static_cast<uint32_t>(TopicMode::kCopy)) {
    return Status(Reason::kReplicaFaulted, "the unknown topic mode " + std::to_string(record.mode()));
  }
  const ModeState& before = ModeStateOf(*open->topic);
  if (record.mode_epoch() == 0 || record.mode_epoch() < before.epoch || record.mode_version() <= before.version) {
    return Status(Reason::kReplicaFaulted, "mode version " + std::to_string(record.mode_version()) + " in epoch " +
                                               std::to_string(record.mode_epoch()) + " does not follow the topic's");
  }
  open->topic->mode = std::make_shared<const ModeState>(ModeState{.mode = static_cast<TopicMode>(record.mode()),
                                                                  .epoch = record.mode_epoch(),
                                                                  .version = record.mode_version(),
                                                                  .copy = record.copy(),
                                                                  .origin = record.origin()});
  return {};
}

}  // namespace flotilla::metadata
