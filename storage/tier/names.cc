#include "storage/tier/names.h"

#include "storage/base/text.h"

namespace flotilla::tier {
namespace {

constexpr size_t kNameDigits = 20;

std::string NameDigits(uint64_t number) {
  const std::string digits = std::to_string(number);
  return std::string(kNameDigits - digits.size(), '0') + digits;
}

uint64_t NumberInName(std::string_view file, size_t index) {
  const size_t position = std::min(file.size(), index * (kNameDigits + 1));
  return ParseNumber<uint64_t>(file.substr(position, kNameDigits)).value_or(0);
}

}  // namespace

std::string TopicFolder(const std::string& cluster_id, const std::string& topic_id) { return cluster_id + "/" + topic_id + "/"; }

std::string PartitionFolder(const std::string& cluster_id, const std::string& topic_id, uint32_t partition) {
  return TopicFolder(cluster_id, topic_id) + std::to_string(partition) + "/";
}

std::string MarkerName(std::string_view path) { return std::string(path.substr(0, path.find('/'))) + "/marker"; }

std::string FileName(const ObjectId& object) {
  return NameDigits(object.first.value()) + "-" + NameDigits(object.end.value()) + "-" + NameDigits(object.term.value()) + "-" +
         NameDigits(object.random) + ".log";
}

std::optional<ObjectId> ParseFileName(std::string_view file) {
  const ObjectId object{.first = Offset{NumberInName(file, 0)},
                        .end = Offset{NumberInName(file, 1)},
                        .term = Term{NumberInName(file, 2)},
                        .random = NumberInName(file, 3)};
  return object.first < object.end && FileName(object) == file ? std::optional(object) : std::nullopt;
}

std::string StartFileName(Offset log_start) { return NameDigits(log_start.value()) + ".start"; }

std::optional<Offset> ParseStartFileName(std::string_view file) {
  const Offset log_start{NumberInName(file, 0)};
  return StartFileName(log_start) == file ? std::optional(log_start) : std::nullopt;
}

std::string DescriptionName(Term term, uint64_t number) {
  return std::string(kDescriptionFolder) + NameDigits(term.value()) + "-" + NameDigits(number);
}

std::optional<Term> ParseDescriptionName(std::string_view name) {
  const std::string_view file = name.substr(std::min(name.size(), kDescriptionFolder.size()));
  const Term term{NumberInName(file, 0)};
  return DescriptionName(term, NumberInName(file, 1)) == name ? std::optional(term) : std::nullopt;
}

}  // namespace flotilla::tier
