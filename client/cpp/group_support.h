// What the files of GroupConsumerCore and TransactionalMember share.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "client/cpp/consumer_core.h"
#include "client/cpp/group_consumer.h"
#include "flotilla/v1/group.pb.h"
#include "storage/base/text.h"

namespace flotilla::client::group_support {

inline constexpr Duration kCommitTimeout = std::chrono::seconds(5);

inline int64_t Millis(Duration duration) { return std::chrono::duration_cast<std::chrono::milliseconds>(duration).count(); }

inline TopicPartition PartitionOf(const GroupPlace& place) { return {.topic = place.topic, .partition = place.partition}; }

inline std::string Name(const TopicPartition& partition) { return partition.topic + "/" + std::to_string(partition.partition); }

inline std::optional<int64_t> NumberIn(const Error& error, std::string_view key) {
  return ParseNumber<int64_t>(error.Metadata(key).value_or(""));
}

inline GroupNotice NoticeOf(const v1::PollNotice& notice) {
  return {.kind = static_cast<GroupNotice::Kind>(notice.kind()),
          .topic = notice.topic(),
          .partition = notice.partition(),
          .offset = notice.offset(),
          .next_offset = notice.next_offset(),
          .message = notice.message()};
}

inline bool IsDenial(const Error& error) {
  return error.code() == ErrorCode::kPermissionDenied || error.code() == ErrorCode::kUnauthenticated;
}

}  // namespace flotilla::client::group_support
