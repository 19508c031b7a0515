// The metadata rules of compacted topics.
//
// With key_placement=hash a key belongs to one partition, so that it has one newest record, and the topic cannot get more partitions. With
// key_placement=free producers choose, as in Kafka, and each partition has its own newest record of a key. Older versions cannot read
// compacted logs, so these need feature level 3.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "server/errors/refusal.h"
#include "server/metadata/image.h"

namespace flotilla::metadata {

// UNSUPPORTED: the cluster is below the feature level that `what` needs.
Status CheckLevel(const std::string& what, uint32_t needed, const Image& image);

Topic WithSettings(Topic topic, const std::map<std::string, std::string>& set, const std::vector<std::string>& reset);
bool IsCompacted(const Topic& topic);
bool HasFreeKeyPlacement(const Topic& topic);
// Whether the topic inherits the cluster's value of the setting `name` when it has no override.
bool Inherits(const Topic& topic, std::string_view name, const Image& image);
// Copies the cluster's `cleanup`, `key_placement` and `transactions` into a new topic's settings, so that a later change of the cluster
// default does not affect the topic.
std::map<std::string, std::string> WithClusterCleanup(std::map<std::string, std::string> configs, const Image& image);

// UNSUPPORTED: settings that the cluster's feature level does not have.
Status CheckKeySettings(const std::map<std::string, std::string>& configs, const Image& image);
// INVALID_ARGUMENT: one of a topic's own settings would have no effect with its `cleanup`. UNSUPPORTED: the feature level is too low.
Status CheckFitsCleanup(const std::map<std::string, std::string>& configs, const Image& image);
// The same for the settings after a change, and for the change itself.
Status CheckCleanupChange(const std::map<std::string, std::string>& set, const std::vector<std::string>& reset, const Topic& topic,
                          const Image& image);
// Warnings about a change that enables or disables compaction, or frees the key placement for good. Empty for other changes.
std::vector<std::string> CleanupConsequences(const std::map<std::string, std::string>& set, const std::vector<std::string>& reset,
                                             const Topic& topic, const Image& image);
// INVALID_ARGUMENT.
Status CheckMayGrow(const Topic& topic);
// INVALID_ARGUMENT: a key may be in any of several partitions, so a call about a key must name the partition.
Status CheckKeyDeterminesPartition(const Topic& topic);

}  // namespace flotilla::metadata
