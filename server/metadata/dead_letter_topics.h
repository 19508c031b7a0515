// The topic setting `dead_letters_of`: the topics whose dead letters a topic holds. It decides who may read the topic
// (security/permission.h), and no subscription by prefix matches a topic that has it.
//
//   configs[std::string(kDeadLettersOfSetting)] = DeadLettersOfValue({"orders", "mails"});   // "mails,orders"
#pragma once

#include <cstddef>
#include <set>
#include <string>
#include <string_view>

#include "server/metadata/image.h"
#include "storage/base/status.h"

namespace flotilla::metadata {

inline constexpr std::string_view kDeadLettersOfSetting = "dead_letters_of";
// Enough for 100 names of the greatest length. A topic with all its settings must fit in a snapshot chunk.
inline constexpr size_t kDeadLettersOfBytesMax = size_t{32} * 1024;

// Whether the setting names at least one topic.
bool IsDeadLetterTopic(const Topic& topic);
// The names in the setting. The topics need not exist.
std::set<std::string> DeadLetterSources(const Topic& topic);
// The value of the setting that names `sources`.
std::string DeadLettersOfValue(const std::set<std::string>& sources);

// INVALID_ARGUMENT: the value is neither empty nor topic names separated by commas. LIMIT_EXCEEDED.
Status CheckDeadLettersOf(std::string_view value);

}  // namespace flotilla::metadata
