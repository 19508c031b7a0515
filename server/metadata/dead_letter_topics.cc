#include "server/metadata/dead_letter_topics.h"

#include <algorithm>

#include "server/errors/refusal.h"
#include "server/metadata/limits.h"
#include "server/metadata/topic_rules.h"

namespace flotilla::metadata {
namespace {

static_assert(kDeadLettersOfBytesMax <= limits::kSnapshotChunkBytes / 8);

std::string_view DeadLettersOf(const Topic& topic) {
  const auto setting = topic.configs.find(kDeadLettersOfSetting);
  return setting == topic.configs.end() ? std::string_view() : std::string_view(setting->second);
}

}  // namespace

bool IsDeadLetterTopic(const Topic& topic) { return !DeadLettersOf(topic).empty(); }

std::set<std::string> DeadLetterSources(const Topic& topic) { return SplitNameList(DeadLettersOf(topic)); }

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
  for (const std::string& name : SplitNameList(value)) {
    const Status valid = CheckTopicName(name);
    if (valid.ok()) continue;
    return WrongField(setting, "setting " + setting + " takes topic names separated by commas, but " + std::string(valid.message()));
  }
  return {};
}

}  // namespace flotilla::metadata
