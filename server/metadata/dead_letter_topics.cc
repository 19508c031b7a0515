#include "server/metadata/dead_letter_topics.h"

#include <algorithm>

#include "server/errors/refusal.h"
#include "server/metadata/limits.h"
#include "server/metadata/topic_rules.h"

namespace flotilla::metadata {
namespace {

static_assert(kDeadLettersOfBytesMax <= limits::kSnapshotChunkBytes / 8);

// An empty name between two commas, or at either end, is returned too.
std::set<std::string> SplitTopicList(std::string_view list) {
  std::set<std::string> names;
  if (list.empty()) return names;
  for (size_t begin = 0; begin <= list.size();) {
    const size_t end = std::min(list.find(',', begin), list.size());
    names.emplace(list.substr(begin, end - begin));
    begin = end + 1;
  }
  return names;
}

std::string_view DeadLettersOf(const Topic& topic) {
  const auto setting = topic.configs.find(kDeadLettersOfSetting);
  return setting == topic.configs.end() ? std::string_view() : std::string_view(setting->second);
}

}  // namespace

bool IsDeadLetterTopic(const Topic& topic) { return !DeadLettersOf(topic).empty(); }

std::set<std::string> DeadLetterSources(const Topic& topic) { return SplitTopicList(DeadLettersOf(topic)); }

std::string DeadLettersOfValue(const std::set<std::string>& sources) {
  std::string value;
  for (const std::string& source : sources) value.append(value.empty() ? "" : ",").append(source);
  return value;
}

Status CheckDeadLettersOf(std::string_view value) {
  const std::string setting(kDeadLettersOfSetting);
  if (value.size() > kDeadLettersOfBytesMax) {
    return OverLimit(setting,
                     "the value of setting " + setting + " has " + std::to_string(value.size()) + " bytes; the limit is " +
                         std::to_string(kDeadLettersOfBytesMax),
                     value.size(), kDeadLettersOfBytesMax);
  }
  for (const std::string& name : SplitTopicList(value)) {
    const Status valid = CheckTopicName(name);
    if (valid.ok()) continue;
    return WrongField(setting, "setting " + setting + " takes topic names separated by commas, but " + std::string(valid.message()));
  }
  return {};
}

}  // namespace flotilla::metadata
