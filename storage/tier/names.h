// The names of tiered storage in an object store. Numbers have 20 digits, so that names sort by offset.
//
//   CLUSTER_ID/marker                                              which cluster owns the folder
//   CLUSTER_ID/TOPIC_ID/PARTITION/FIRST-END-TERM-RANDOM.log        an object
//   CLUSTER_ID/TOPIC_ID/PARTITION/OFFSET.start                     empty; objects that end at or before OFFSET were deleted on purpose
//   CLUSTER_ID/TOPIC_ID/PARTITION/topic/TERM-NUMBER                a description of the topic; the last by name is current
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "storage/base/ids.h"

namespace flotilla::tier {

// An object has the offsets [first, end). `term` is that of its last batch, so that terms never fall along one history, whichever leader
// uploads a range, and however often.
struct ObjectId {
  Offset first;
  Offset end;
  Term term;
  uint64_t random = 0;
  bool operator==(const ObjectId&) const = default;
};

// Folders end with "/".
std::string TopicFolder(const std::string& cluster_id, const std::string& topic_id);
std::string PartitionFolder(const std::string& cluster_id, const std::string& topic_id, uint32_t partition);
// `path` is a cluster id, or a name or folder below it.
std::string MarkerName(std::string_view path);

// These four are about the last part of a name.
std::string FileName(const ObjectId& object);
std::optional<ObjectId> ParseFileName(std::string_view file);
std::string StartFileName(Offset log_start);
std::optional<Offset> ParseStartFileName(std::string_view file);

// Below a PartitionFolder. A leader numbers the descriptions of its term.
inline constexpr std::string_view kDescriptionFolder = "topic/";
std::string DescriptionName(Term term, uint64_t number);
std::optional<Term> ParseDescriptionName(std::string_view name);

}  // namespace flotilla::tier
