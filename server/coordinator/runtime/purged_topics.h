// The last purged topics of a group or a queue, as its row stores them. The next coordinator's metadata may still have such a topic, and it
// would then be read again from offset 0.
#pragma once

#include <google/protobuf/repeated_ptr_field.h>

#include <algorithm>
#include <string>
#include <string_view>

namespace flotilla::coordinator {

using PurgedTopicIds = google::protobuf::RepeatedPtrField<std::string>;

// Metadata is stale for seconds, so only the latest matter.
inline constexpr int kPurgedTopicsMax = 32;

inline bool HasPurgedTopic(const PurgedTopicIds& ids, std::string_view id) { return std::ranges::count(ids, id) != 0; }

inline void AddPurgedTopic(std::string_view id, PurgedTopicIds* ids) {
  if (ids->size() == kPurgedTopicsMax) ids->DeleteSubrange(0, 1);
  ids->Add(std::string(id));
}

}  // namespace flotilla::coordinator
