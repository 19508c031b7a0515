#include "client/copy/flotilla/sink_changes.h"

#include <algorithm>

namespace flotilla::copy {
namespace {

constexpr int kImportSubjectsMax = 100;
// The limit is 1 MiB; the rest is for the other fields and the deletions.
constexpr size_t kImportSubjectBytesMax = size_t{960} << 10;

std::string OwnSettingOf(const v1::Topic& topic, const std::string& name, const std::string& otherwise) {
  const auto setting = topic.config().find(name);
  return setting == topic.config().end() ? otherwise : setting->second;
}

}  // namespace

SourceTopic WithoutLevel9Defaults(SourceTopic like) {
  const std::map<std::string, std::string> defaults = {
      {"compaction_lag_ms_max", "-1"}, {"compaction_lag_ms_min", "0"}, {"timestamp_behind_ms_max", "-1"}};
  std::erase_if(like.config, [&defaults](const auto& setting) {
    return IsTieringConfig(setting.first) || (defaults.contains(setting.first) && defaults.at(setting.first) == setting.second);
  });
  return like;
}

SettingsUpdate SettingsToFollow(const v1::Topic& topic, const SourceTopic& like) {
  SettingsUpdate update;
  for (const auto& [name, value] : like.config) {
    const auto own = topic.config().find(name);
    if (!IsTieringConfig(name) && (own == topic.config().end() || own->second != value)) update.set[name] = value;
  }
  if (OwnSettingOf(topic, "transactions", "false") == "true") update.set.erase("transactions");
  const auto cleanup = like.config.find("cleanup");
  const bool stays_compacted =
      OwnSettingOf(topic, "cleanup", "delete") != "delete" && (cleanup == like.config.end() || cleanup->second != "delete");
  const bool keys_anywhere =
      OwnSettingOf(topic, "key_placement", "hash") == "free" && std::max(topic.partition_count(), like.partition_count) > 1;
  if (stays_compacted && keys_anywhere) update.set.erase("key_placement");

  for (const auto& own : topic.config()) {
    const bool optional = own.first.starts_with("kafka.") || own.first == kDeadLettersOfConfig;
    if (optional && !like.config.contains(own.first)) update.unset.push_back(own.first);
  }
  std::sort(update.unset.begin(), update.unset.end());
  return update;
}

bool AcceptsNewPartitions(const v1::Topic& topic) {
  return OwnSettingOf(topic, "cleanup", "delete") == "delete" || OwnSettingOf(topic, "key_placement", "hash") == "free";
}

std::vector<v1::ImportAccessRequest> SplitAccessImport(const v1::ImportAccessRequest& request) {
  std::vector<v1::ImportAccessRequest> parts;
  size_t part_bytes = 0;
  const auto part_for = [&](size_t bytes) -> v1::ImportAccessRequest& {
    const bool full = parts.empty() || parts.back().subjects_size() + parts.back().deleted_subjects_size() == kImportSubjectsMax;
    if (full || part_bytes + bytes > kImportSubjectBytesMax) {
      parts.emplace_back().set_origin_cluster_id(request.origin_cluster_id());
      parts.back().set_keep_existing(request.keep_existing());
      part_bytes = 0;
    }
    part_bytes += bytes;
    return parts.back();
  };
  for (const bool roles : {true, false}) {
    for (const v1::ExportedSubject& subject : request.subjects()) {
      if (subject.subject().starts_with("role:") == roles) *part_for(subject.ByteSizeLong()).add_subjects() = subject;
    }
  }
  for (const std::string& name : request.deleted_subjects()) part_for(name.size()).add_deleted_subjects(name);
  return parts;
}

}  // namespace flotilla::copy
