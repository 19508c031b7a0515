// Lines of the form "OPERATION NAME=VALUE" as edits of one topic's Kafka configs. OPERATION is a digit. The nodes would accept each
// resulting change, and the reported configs can be set again without changing what is reported.
#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "client/gateway/kafka/admin/topic_configs.h"
#include "storage/base/utf8.h"
#include "tests/fuzz/fuzz.h"

using namespace flotilla;
using namespace flotilla::gateway::kafka;

namespace {

bool ApplyEdits(const std::vector<ConfigEdit>& edits, SettingValues& settings) {
  const client::Result<SettingsChange> change = TranslateConfigEdits(settings, edits);
  CHECK(IsUtf8(change.error().message()));
  if (!change.ok()) return false;
  for (const auto& [name, value] : change->set) {
    CHECK(IsUtf8(value));
    settings[name] = value;
  }
  for (const std::string& name : change->unset) {
    CHECK(!change->set.contains(name));
    settings.erase(name);
  }
  const bool only_compacted = settings.contains("cleanup") && settings["cleanup"] == "compact";
  for (const char* limit : {"retention_ms", "retention_bytes"})
    CHECK(!only_compacted || !settings.contains(limit) || settings[limit] == "-1");
  return true;
}

std::map<std::string, std::string> ConfigsSetOn(const SettingValues& settings) {
  std::map<std::string, std::string> configs;
  for (const DescribedConfig& config : DescribeTopicConfigs({.topic = settings, .cluster = {}, .defaults = {}}, 3)) {
    if (config.source == ConfigSource::kTopic) configs[config.name] = config.value;
  }
  return configs;
}

}  // namespace

FLOTILLA_FUZZ(input) {
  SettingValues settings;
  while (!input.empty()) {
    const std::string line(input.substr(0, input.find('\n')));
    input.remove_prefix(std::min(line.size() + 1, input.size()));
    const size_t equals = line.find('=', 2);
    if (equals == std::string::npos) continue;
    const ConfigEdit edit = {line.substr(2, equals - 2), static_cast<ConfigOperation>(line[0] & 3), line.substr(equals + 1)};
    const bool applied = ApplyEdits({edit}, settings);
    if (applied && edit.operation != ConfigOperation::kDelete) CHECK(ConfigsSetOn(settings).contains(edit.name));
  }
  std::vector<ConfigEdit> copy;
  for (const auto& [name, value] : ConfigsSetOn(settings)) copy.push_back({name, ConfigOperation::kSet, value});
  SettingValues mirror;
  CHECK(ApplyEdits(copy, mirror));
  CHECK(ConfigsSetOn(mirror) == ConfigsSetOn(settings));
}
