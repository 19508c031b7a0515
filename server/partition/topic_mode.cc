#include "server/partition/topic_mode.h"

#include <string>
#include <utility>

#include "server/errors/refusal.h"
#include "storage/base/coding.h"

namespace flotilla::partition {
namespace {

constexpr char kModeEpochTag = 5;
// The end of the year 9999. Sums of an append time and a duration must not overflow.
constexpr int64_t kCopiedAppendTimeMsMax = 253'402'300'799'999;
// Far more than the clocks of two clusters differ.
constexpr int64_t kCopiedAppendTimeAheadMsMax = int64_t{24} * 60 * 60 * 1000;

Status InvalidCopyAppend(const std::string& field, const std::string& problem) { return InvalidField("copy." + field, problem); }

}  // namespace

Status ValidateCopyAppend(const CopyAppend& copy, uint32_t records) {
  if (copy.mode_epoch == 0) return InvalidCopyAppend("mode_epoch", "is 0; send the topic's mode_epoch");
  if (copy.barrier) {
    if (records == 0 && copy.expected_end_offset == Offset{} && copy.base_offset == Offset{}) return {};
    return InvalidCopyAppend("barrier", "is set together with a batch or an offset; send the barrier as an item of its own");
  }
  const Offset lowest = copy.expected_end_offset + (records == 0 ? 1 : 0);
  const Offset highest = copy.expected_end_offset + flotilla::limits::kGapOffsetsMax;
  if (copy.base_offset < lowest || copy.base_offset > highest) {
    return InvalidCopyAppend("base_offset", "is " + std::to_string(copy.base_offset.value()) + "; with this expected_end_offset use " +
                                                std::to_string(lowest.value()) + " to " + std::to_string(highest.value()));
  }
  if (records == 0 || (copy.append_timestamp_ms >= 0 && copy.append_timestamp_ms <= kCopiedAppendTimeMsMax)) return {};
  return InvalidCopyAppend("append_timestamp_ms",
                           "is " + std::to_string(copy.append_timestamp_ms) + "; use milliseconds since 1970, before the year 10000");
}

Status CheckCopiedAppendTime(const CopyAppend& copy, int64_t now_ms) {
  if (copy.append_timestamp_ms <= now_ms + kCopiedAppendTimeAheadMsMax) return {};
  return InvalidCopyAppend("append_timestamp_ms", "is " + std::to_string(copy.append_timestamp_ms) +
                                                      ", more than a day ahead of the leader's clock (" + std::to_string(now_ms) +
                                                      "); check the clocks of the source and the destination");
}

Status CheckModeIsCurrent(const PartitionConfig& config, uint32_t log_mode_epoch) {
  if (config.mode_epoch >= log_mode_epoch) return {};
  return Status(Reason::kNoLeader, "the partition is at mode epoch " + std::to_string(log_mode_epoch) + " and its leader's metadata at " +
                                       std::to_string(config.mode_epoch) + "; retry shortly");
}

Status CheckWritable(const PartitionConfig& config) {
  if (config.mode == TopicMode::kWritable) return {};
  if (config.mode == TopicMode::kCopy) {
    return Refuse(Refusal::kTopicIsCopy,
                  "the topic is a copy of another topic and accepts no ordinary writes; write to its source, or promote the copy");
  }
  return Refuse(Refusal::kTopicReadOnly, "the topic is read-only; if its copy in another cluster was promoted, write there");
}

Status CheckAcceptsCopyAppend(const PartitionConfig& config, const CopyAppend& copy) {
  if (copy.mode_epoch > config.mode_epoch) {
    return Status(Reason::kNoLeader, "the leader has not applied mode epoch " + std::to_string(copy.mode_epoch) + " yet; retry shortly");
  }
  if (copy.mode_epoch < config.mode_epoch) return ModeEpochMismatch(copy, config.mode_epoch);
  if (copy.barrier || config.mode == TopicMode::kCopy) return {};
  return Refuse(Refusal::kModeChanged, "the topic is not a copy, so it accepts no copied batches; describe the topic again");
}

Status ModeEpochMismatch(const CopyAppend& copy, uint32_t topic_mode_epoch) {
  return Refuse(Refusal::kModeChanged, "the topic's mode epoch is " + std::to_string(topic_mode_epoch) + ", not " +
                                           std::to_string(copy.mode_epoch) + "; describe the topic again")
      .With("expected", uint64_t{copy.mode_epoch})
      .With("actual", uint64_t{topic_mode_epoch});
}

bool IsModeEpochEntry(std::string_view payload) { return payload.starts_with(kModeEpochTag); }

Bytes EncodeModeEpoch(uint32_t mode_epoch) {
  std::string out(1, kModeEpochTag);
  AppendLittle<uint32_t>(mode_epoch, &out);
  return Bytes(std::move(out));
}

Result<uint32_t> DecodeModeEpoch(std::string_view payload) {
  ByteReader in(payload);
  in.Take(1);
  const auto mode_epoch = in.Little<uint32_t>();
  if (in.ok() && in.AtEnd()) return mode_epoch;
  return Status(Reason::kCorruptMessage, "a mode epoch in " + std::to_string(payload.size()) + " bytes; the format is unknown");
}

}  // namespace flotilla::partition
