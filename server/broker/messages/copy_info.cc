#include "server/broker/messages/copy_info.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

#include <string>

#include "server/errors/refusal.h"
#include "server/metadata/limits.h"
#include "server/partition/config.h"

namespace flotilla::broker {
namespace {

static_assert(static_cast<int>(metadata::TopicMode::kReadOnly) == v1::TOPIC_MODE_READ_ONLY &&
              static_cast<int>(metadata::TopicMode::kCopy) == v1::TOPIC_MODE_COPY &&
              static_cast<int>(partition::TopicMode::kReadOnly) == v1::TOPIC_MODE_READ_ONLY &&
              static_cast<int>(partition::TopicMode::kCopy) == v1::TOPIC_MODE_COPY);

Status CheckOriginText(const std::string& field, const std::string& text, size_t bytes_min, size_t bytes_max) {
  if (bytes_min <= text.size() && text.size() <= bytes_max) return {};
  return InvalidField("copy.origin." + field, "has " + std::to_string(text.size()) + " bytes; use " + std::to_string(bytes_min) + " to " +
                                                  std::to_string(bytes_max));
}

Status CheckCopyOrigin(const v1::CopyOrigin& origin) {
  if (origin.kind() == v1::COPY_ORIGIN_KIND_UNSPECIFIED) return InvalidField("copy.origin.kind", "is missing; say how the origin is read");
  FLOTILLA_RETURN_IF_ERROR(CheckOriginText("cluster_id", origin.cluster_id(), 1, flotilla::limits::kCopyOriginIdBytesMax));
  FLOTILLA_RETURN_IF_ERROR(CheckOriginText("topic_id", origin.topic_id(), 0, flotilla::limits::kCopyOriginIdBytesMax));
  FLOTILLA_RETURN_IF_ERROR(CheckOriginText("topic_name", origin.topic_name(), 1, flotilla::limits::kTopicNameBytesMax));
  FLOTILLA_RETURN_IF_ERROR(CheckOriginText("backup_id", origin.backup_id(), 0, flotilla::limits::kCopyOriginIdBytesMax));
  if (origin.ByteSizeLong() <= flotilla::limits::kCopyOriginBytesMax) return {};
  return InvalidField("copy.origin", "takes more than " + std::to_string(flotilla::limits::kCopyOriginBytesMax) + " bytes");
}

// The default serialization orders the entries of a map arbitrarily.
std::string SerializeDeterministically(const google::protobuf::MessageLite& message) {
  std::string bytes;
  {
    google::protobuf::io::StringOutputStream stream(&bytes);
    google::protobuf::io::CodedOutputStream out(&stream);
    out.SetSerializationDeterministic(true);
    message.SerializeToCodedStream(&out);
  }
  return bytes;
}

}  // namespace

Result<metadata::TopicMode> TopicModeOf(v1::TopicMode mode) {
  if (mode != v1::TOPIC_MODE_UNSPECIFIED && v1::TopicMode_IsValid(mode)) return static_cast<metadata::TopicMode>(mode);
  return InvalidField("mode", "is " + std::to_string(mode) + "; use WRITABLE, READ_ONLY or COPY");
}

Result<metadata::EncodedCopyInfo> EncodeCopyInfo(const v1::CopyInfo& info) {
  FLOTILLA_RETURN_IF_ERROR(CheckCopyOrigin(info.origin()));
  const auto holes = static_cast<size_t>(info.holes_size());
  if (holes > flotilla::limits::kCopyHolesMax) {
    return OverLimit(
        "copy.holes",
        "copy has " + std::to_string(holes) + " holes; the limit is " + std::to_string(flotilla::limits::kCopyHolesMax) + ", merge some",
        holes, flotilla::limits::kCopyHolesMax);
  }
  return metadata::EncodedCopyInfo{.copy = SerializeDeterministically(info), .origin = SerializeDeterministically(info.origin())};
}

void DescribeTopicMode(const metadata::ModeState& state, v1::Topic* topic) {
  topic->set_mode(static_cast<v1::TopicMode>(state.mode));
  topic->set_mode_epoch(static_cast<int32_t>(state.epoch));
  topic->set_mode_version(static_cast<int64_t>(state.version));
  if (!state.copy.empty()) topic->mutable_copy()->ParseFromString(state.copy);  // EncodeCopyInfo wrote these bytes
}

}  // namespace flotilla::broker
