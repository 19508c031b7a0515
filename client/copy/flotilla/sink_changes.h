// What a Flotilla sink sends to follow a topic's settings, and to import users. Pure.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "client/copy/source.h"

namespace flotilla::copy {

struct SettingsUpdate {
  std::map<std::string, std::string> set = {};
  std::vector<std::string> unset = {};
};

// The update that gives `topic` the settings of `like`, as its own, so that the sink's defaults never apply. It leaves out the changes that
// a cluster refuses: turning transactions off, and key placement by hash in a compacted topic whose keys may be anywhere.
SettingsUpdate SettingsToFollow(const v1::Topic& topic, const SourceTopic& like);

// Whether partitions can be added with the topic's present settings.
bool AcceptsNewPartitions(const v1::Topic& topic);

// Requests of the allowed size: roles, then the other subjects, then deletions.
std::vector<v1::ImportAccessRequest> SplitAccessImport(const v1::ImportAccessRequest& request);

// For a cluster below feature level 9, which refuses the settings of that level even with their default values.
SourceTopic WithoutLevel9Defaults(SourceTopic like);

}  // namespace flotilla::copy
