#include "server/broker/coordinators/request_rules.h"

#include <string_view>
#include <utility>

#include "server/coordinator/groups/limits.h"
#include "server/errors/refusal.h"
#include "server/metadata/topic_rules.h"

namespace flotilla::broker {
Status FieldOverLimit(const char* field, int64_t value, int64_t limit) {
  return OverLimit(field, std::string(field) + " is " + std::to_string(value) + "; the limit is " + std::to_string(limit), value, limit);
}

Status CheckAtMost(const char* field, size_t value, size_t limit) {
  return value <= limit ? Status() : FieldOverLimit(field, static_cast<int64_t>(value), static_cast<int64_t>(limit));
}

Status CheckNotNegative(const char* field, int32_t value) {
  return value >= 0 ? Status() : InvalidField(field, std::to_string(value) + " is negative");
}

Status CheckSubscribedName(std::string_view name) {
  if (metadata::CheckTopicName(name).ok()) return {};
  FLOTILLA_RETURN_IF_ERROR(CheckAtMost("topics", name.size(), flotilla::limits::kTopicNameBytesMax));
  return WrongField("topics", "topic name " + Quoted(name) + " is invalid; use 1 to 249 letters, digits, '.', '_', '-'");
}

Status CheckTopicList(const google::protobuf::RepeatedPtrField<std::string>& topics) {
  if (topics.empty()) return WrongField("topics", "topics is empty; give a topic name, or a prefix followed by *");
  if (static_cast<size_t>(topics.size()) > groups::limits::kTopicsPerMemberMax) {
    return FieldOverLimit("topics", topics.size(), groups::limits::kTopicsPerMemberMax);
  }
  for (const std::string& topic : topics) {
    if (topic == "*") continue;
    const bool beginning = !topic.empty() && topic.back() == '*';
    FLOTILLA_RETURN_IF_ERROR(CheckSubscribedName(std::string_view(topic).substr(0, topic.size() - (beginning ? 1 : 0))));
  }
  return {};
}

Status CheckGroupStart(const v1::StartPosition& start, const char* field) {
  if (start.position_case() != v1::StartPosition::kOffset) return {};
  return InvalidField(field, "is an offset, which applies to one partition only; use earliest, latest or a timestamp");
}

std::string AddressText(const Caller* caller) {
  const std::string address = caller == nullptr ? "" : caller->address;
  const bool scheme = address.rfind("ipv4:", 0) == 0 || address.rfind("ipv6:", 0) == 0;
  return scheme ? address.substr(5) : address;
}

Status NoSuchTopic(const std::string& name) {
  return Refuse(Refusal::kTopicNotFound, "there is no topic " + Quoted(name)).With("topic", name);
}

const metadata::Topic* TopicInUse(const metadata::Image& image, const Uuid& id) {
  const metadata::Topic* topic = image.FindTopic(id);
  return topic == nullptr || topic->shelved ? nullptr : topic;
}

}  // namespace flotilla::broker
