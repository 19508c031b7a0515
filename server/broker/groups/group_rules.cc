#include "server/broker/groups/group_rules.h"

#include <algorithm>
#include <vector>

#include "server/coordinator/groups/limits.h"
#include "server/metadata/topic_rules.h"

namespace flotilla::broker {
namespace {

namespace limits = groups::limits;

Status Wrong(const char* field, std::string message) { return Status(Reason::kInvalidArgument, std::move(message)).With("field", field); }

Status TooMuch(const char* field, int64_t value, int64_t limit) {
  return Status(Reason::kLimitExceeded, std::string(field) + " is " + std::to_string(value) + "; the limit is " + std::to_string(limit))
      .With("field", field)
      .With("limit", std::to_string(limit))
      .With("value", std::to_string(value));
}

// Applies the rules of topic names, with a different message.
Status CheckName(std::string_view name, const char* field, const std::string& what) {
  const Status status = metadata::CheckTopicName(name);
  if (status.ok()) return {};
  if (name.size() > limits::kGroupNameBytesMax) return TooMuch(field, static_cast<int64_t>(name.size()), limits::kGroupNameBytesMax);
  return Wrong(field, what + " " + Quoted(name) + " is invalid; use 1 to 249 letters, digits, '.', '_', '-'");
}

template <typename Request>
Status CheckTopics(const Request& request) {
  if (request.topics().empty()) return Wrong("topics", "topics is empty; give a topic name, or a prefix followed by *");
  if (static_cast<size_t>(request.topics_size()) > limits::kTopicsPerMemberMax) {
    return TooMuch("topics", request.topics_size(), limits::kTopicsPerMemberMax);
  }
  for (const std::string& topic : request.topics()) {
    if (topic == "*") continue;
    const bool beginning = !topic.empty() && topic.back() == '*';
    FLOTILLA_RETURN_IF_ERROR(CheckName(std::string_view(topic).substr(0, topic.size() - (beginning ? 1 : 0)), "topics", "topic name"));
  }
  return {};
}

bool IsWord(std::string_view text) {
  return std::all_of(text.begin(), text.end(), [](char c) { return c > ' ' && c <= '~'; });
}

Status CheckRack(std::string_view rack) {
  if (rack.size() > flotilla::limits::kRackBytesMax)
    return TooMuch("rack", static_cast<int64_t>(rack.size()), flotilla::limits::kRackBytesMax);
  if (IsWord(rack)) return {};
  return Wrong("rack", "rack " + Quoted(rack) + " has a space or is not printable ASCII; write it as `flotilla node list` shows it");
}

// Checks the fields that Poll and JoinGroup share.
template <typename Request>
Status CheckMemberCall(const Request& request) {
  FLOTILLA_RETURN_IF_ERROR(CheckGroupName(request.group()));
  FLOTILLA_RETURN_IF_ERROR(CheckMemberId(request.member(), "member"));
  if (!request.instance().empty()) FLOTILLA_RETURN_IF_ERROR(CheckMemberId(request.instance(), "instance"));
  FLOTILLA_RETURN_IF_ERROR(CheckTopics(request));
  FLOTILLA_RETURN_IF_ERROR(CheckRack(request.rack()));
  FLOTILLA_RETURN_IF_ERROR(CheckGroupStart(request.start(), "start"));
  for (const auto& [field, value] : {std::pair{"max_wait_ms", request.max_wait_ms()}, std::pair{"session_ms", request.session_ms()}}) {
    if (value < 0) return Wrong(field, std::string(field) + " " + std::to_string(value) + " is negative");
  }
  if (request.session_ms() > limits::kSessionTimeoutMax.count())
    return TooMuch("session_ms", request.session_ms(), limits::kSessionTimeoutMax.count());
  if (request.session_ms() != 0 && request.session_ms() < limits::kSessionTimeoutMin.count()) {
    return Wrong("session_ms", "session_ms " + std::to_string(request.session_ms()) + " is too short; use " +
                                   std::to_string(limits::kSessionTimeoutMin.count()) +
                                   " or more, or omit it for a session timeout of one minute");
  }
  return {};
}

}  // namespace

Status CheckGroupName(std::string_view name) { return CheckName(name, "group", "group name"); }

Status CheckMemberId(std::string_view id, const char* field) {
  if (id.size() > limits::kMemberIdBytesMax) return TooMuch(field, static_cast<int64_t>(id.size()), limits::kMemberIdBytesMax);
  if (!id.empty() && IsWord(id)) return {};
  return Wrong(field, std::string(field) + " " + Quoted(id) +
                          " is invalid; use 1 to 64 printable ASCII characters without spaces, such as a UUID generated at process start");
}

Status CheckGroupStart(const v1::StartPosition& start, const char* field) {
  if (start.position_case() != v1::StartPosition::kOffset) return {};
  return Wrong(field, std::string(field) + " is an offset, which applies to one partition only; use earliest, latest or a timestamp");
}

Status CheckPoll(const v1::PollRequest& request) {
  FLOTILLA_RETURN_IF_ERROR(CheckMemberCall(request));
  for (const auto& [field, value] :
       {std::pair{"max_records", request.max_records()}, std::pair{"receive_bytes_max", request.receive_bytes_max()}}) {
    if (value < 0) return Wrong(field, std::string(field) + " " + std::to_string(value) + " is negative");
  }
  if (request.has_skip() && (request.skip().offset() < 0 || request.skip().partition() < 0)) {
    return Wrong("skip", "skip names a negative partition or offset");
  }
  return {};
}

Status CheckJoin(const v1::JoinGroupRequest& request) {
  FLOTILLA_RETURN_IF_ERROR(CheckMemberCall(request));
  if (static_cast<size_t>(request.held_size()) > limits::kPartitionsMax)
    return TooMuch("held", request.held_size(), limits::kPartitionsMax);
  for (const v1::HeldPartition& held : request.held()) {
    if (!Uuid::FromText(held.topic().topic_id()) || held.partition() < 0 || held.epoch() <= 0) {
      return Wrong("held", "held names partition " + std::to_string(held.partition()) + " of topic " + Quoted(held.topic().topic_id()) +
                               " with epoch " + std::to_string(held.epoch()) +
                               "; pass topic_id, partition and epoch as JoinGroup returned them");
    }
  }
  return {};
}

std::string AddressText(const Caller* caller) {
  const std::string address = caller == nullptr ? "" : caller->address;
  const bool scheme = address.rfind("ipv4:", 0) == 0 || address.rfind("ipv6:", 0) == 0;
  return scheme ? address.substr(5) : address;
}

std::string HoldersOf(const groups::Group& group) {
  std::vector<std::string> holders;
  for (const auto& [id, member] : group.members()) {
    const bool holds = std::any_of(group.partitions().begin(), group.partitions().end(),
                                   [&name = id](const auto& entry) { return entry.second.holder == name; });
    if (holds) holders.push_back(Quoted(id) + (member.row.address().empty() ? "" : " at " + member.row.address()));
  }
  return metadata::NamesOf(holders);
}

int64_t SessionLeftMillis(const groups::Group::Member& member, groups::Now now) {
  return std::max<int64_t>(0, member.row.session_ms() - (now.monotonic - member.last_heartbeat) / std::chrono::milliseconds(1));
}

int64_t HeldUntilMillis(const groups::Group& group, groups::Now now) {
  int64_t first = 0;
  for (const auto& [id, partition] : group.partitions()) {
    const auto holder = group.members().find(partition.holder);
    if (holder == group.members().end()) continue;
    const int64_t until = now.wall_ms + SessionLeftMillis(holder->second, now);
    if (first == 0 || until < first) first = until;
  }
  return first;
}

groups::ClusterView ViewOf(const metadata::MetadataMachine& metadata) {
  // Uses the preferred leader, which does not change while nodes restart.
  const auto rack_of = [&metadata](const groups::PartitionId& id) {
    const auto& image = *metadata.image();
    const auto* topic = image.FindTopic(id.topic);
    if (topic == nullptr || id.partition >= topic->partitions.size()) return std::string();
    const auto* node = image.FindNode(topic->partitions[id.partition]->preferred_leader);
    return node == nullptr ? std::string() : node->description.rack;
  };
  return {.feature_level = metadata.image()->feature_level(), .rack_of = rack_of};
}

Status NoSuchGroup(const std::string& name) {
  return Refuse(Refusal::kConsumerGroupNotFound, "there is no consumer group " + Quoted(name)).With("consumer_group", name);
}

Status NoSuchTopic(const std::string& name) {
  return Refuse(Refusal::kTopicNotFound, "there is no topic " + Quoted(name)).With("topic", name);
}

const metadata::Topic* TopicInUse(const metadata::Image& image, const Uuid& id) {
  const metadata::Topic* topic = image.FindTopic(id);
  return topic == nullptr || topic->shelved ? nullptr : topic;
}

}  // namespace flotilla::broker
