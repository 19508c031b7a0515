// Resolves the regular expressions of subscriptions. Every heartbeat needs the result, so it is cached until the metadata changes.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "server/metadata/image.h"

namespace flotilla::broker {

class TopicRegexCache {
 public:
  // The topics whose whole name matches the RE2 expression and that `reader` may read, sorted. An empty `reader` may read all topics.
  // INVALID_ARGUMENT.
  Result<std::vector<std::string>> Matching(const metadata::Image& image, const std::string& regex, const std::string& reader);

 private:
  LogIndex version_;                                                                 // of the metadata
  std::map<std::pair<std::string, std::string>, std::vector<std::string>> matches_;  // by expression and reader
  size_t bytes_ = 0;
};

}  // namespace flotilla::broker
