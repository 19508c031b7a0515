#include "server/metadata/topic_rules.h"

#include <algorithm>

#include "server/errors/refusal.h"
#include "server/metadata/deleted_topics.h"
#include "server/metadata/failure_domains.h"
#include "server/metadata/limits.h"

namespace flotilla::metadata {
namespace {

// Names in one message: enough to go and look.
constexpr size_t kNamesMax = 10;

bool IsNameCharacter(char c) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' || c == '_' || c == '-';
}

std::string NameOf(char c) {
  if (c == ' ') return "a space";
  if (c == '/') return "a slash";
  if (c == '\0') return "a NUL byte";
  return "the character " + Quoted(std::string_view(&c, 1));
}

Status BadName(std::string message) { return WrongField("topic.name", std::move(message)); }

Status NotEnoughNodes(size_t replicas, const std::string& needed, const Image& image) {
  const size_t live = image.NodesForReplicas().size();
  const size_t machines = MachinesForReplicas(image);
  const size_t going = image.nodes.size() - image.NodesInUse();
  const std::string shortage =
      machines < live ? " live machines, there are " + std::to_string(machines) + " (node.machine); start a node on another machine"
                      : " live nodes, there are " + std::to_string(live) + " of " + std::to_string(image.nodes.size()) +
                            (going == 0 ? "" : " (" + std::to_string(going) + " being decommissioned)") + "; start more";
  return Refuse(Refusal::kNotEnoughNodes,
                "replication factor " + std::to_string(replicas) + " needs " + needed + shortage + ", or ask for fewer replicas")
      .With("replication_factor", replicas)
      .With("live_nodes", live);
}

}  // namespace

std::set<std::string> SplitNameList(std::string_view list) {
  std::set<std::string> names;
  if (list.empty()) return names;
  for (size_t begin = 0; begin <= list.size();) {
    const size_t end = std::min(list.find(',', begin), list.size());
    names.emplace(list.substr(begin, end - begin));
    begin = end + 1;
  }
  return names;
}

Status CheckTopicName(std::string_view name) {
  if (name.empty()) return BadName("the topic has no name; use 1 to 249 letters, digits, '.', '_', '-'");
  if (name.size() > limits::kTopicNameBytesMax) {
    return OverLimit("topic.name",
                     "topic name " + Quoted(name) + " has " + std::to_string(name.size()) + " characters; the limit is " +
                         std::to_string(limits::kTopicNameBytesMax),
                     name.size(), limits::kTopicNameBytesMax);
  }
  if (name == "." || name == "..") return BadName("a topic cannot be called " + Quoted(name) + "; that is a directory");
  const auto wrong = std::find_if_not(name.begin(), name.end(), IsNameCharacter);
  if (wrong == name.end()) return {};
  return BadName("topic name " + Quoted(name) + " has " + NameOf(*wrong) + "; use letters, digits, '.', '_', '-'");
}

Status CheckNamespace(std::string_view topic_namespace) {
  if (topic_namespace.empty() || topic_namespace == kDefaultNamespace) return {};
  return WrongField("topic.topic_namespace", "namespace " + Quoted(topic_namespace) + " does not exist; \"" +
                                                 std::string(kDefaultNamespace) + "\" is the only one, leave it empty");
}

Status CheckReplicationFactor(int64_t replication_factor, const Image& image) {
  const auto& allowed = limits::kReplicationFactors;
  if (std::find(allowed.begin(), allowed.end(), replication_factor) == allowed.end()) {
    return WrongField("replication_factor", "replication factor " + std::to_string(replication_factor) +
                                                " is not 1, 3 or 5; an even number adds a copy and no safety");
  }
  const auto replicas = static_cast<size_t>(replication_factor);
  return replicas <= MachinesForReplicas(image) ? Status() : NotEnoughNodes(replicas, "as many", image);
}

Status CheckNewReplicas(int64_t replication_factor, const Image& image) {
  Status all_alive = CheckReplicationFactor(replication_factor, image);
  const auto replicas = static_cast<size_t>(replication_factor);
  if (RefusalOf(all_alive) != Refusal::kNotEnoughNodes || replicas > MachinesInUse(image)) return all_alive;
  const size_t majority = replicas / 2 + 1;
  return majority <= MachinesForReplicas(image) ? Status() : NotEnoughNodes(replicas, std::to_string(majority) + " or more", image);
}

Status CheckPartitionCount(int64_t partition_count) {
  if (partition_count < 1) return WrongField("partition_count", std::to_string(partition_count) + " partitions; a topic has at least 1");
  if (partition_count <= int64_t{limits::kPartitionsPerTopicMax}) return {};
  return OverLimit("partition_count",
                   std::to_string(partition_count) + " partitions are more than a topic may have; the limit is " +
                       std::to_string(limits::kPartitionsPerTopicMax),
                   static_cast<uint64_t>(partition_count), limits::kPartitionsPerTopicMax);
}

namespace {

enum class Whose : uint8_t { kUsers, kAnybodys };

Result<const Topic*> Select(const TopicSelector& selector, const Image& image, Whose whose) {
  if (selector.name.empty() && selector.id.nil()) return WrongField("topic", "no topic is specified; give its name, its id, or both");
  const bool special =
      whose == Whose::kAnybodys && (selector.topic_namespace == kSystemNamespace || selector.topic_namespace == kDeletedNamespace);
  if (!special) FLOTILLA_RETURN_IF_ERROR(CheckNamespace(selector.topic_namespace));
  if (!selector.name.empty()) FLOTILLA_RETURN_IF_ERROR(CheckTopicName(selector.name));
  const Topic* topic = selector.name.empty()
                           ? image.FindTopic(selector.id)
                           : image.FindTopic(special ? std::string_view(selector.topic_namespace) : kDefaultNamespace, selector.name);
  if (topic != nullptr && topic->topic_namespace != kDefaultNamespace && whose == Whose::kUsers) topic = nullptr;
  if (topic == nullptr) {
    const bool shelved = FindSoftDeleted(selector, image) != nullptr;
    return Refuse(Refusal::kTopicNotFound, "there is no topic " + Describe(selector) +
                                               (shelved ? "; it was deleted, and `flotilla topic undelete` brings it back" : ""))
        .With("topic", selector.name)
        .With("topic_id", selector.id.nil() ? "" : selector.id.ToString());
  }
  if (!selector.id.nil() && selector.id != topic->id) {
    return Refuse(Refusal::kTopicNotFound, "topic " + Quoted(topic->name) + " is now " + topic->id.ToString() + ", not " +
                                               selector.id.ToString() + "; it was deleted and created again")
        .With("topic", selector.name)
        .With("topic_id", topic->id.ToString());
  }
  return topic;
}

}  // namespace

Result<const Topic*> SelectTopic(const TopicSelector& selector, const Image& image) { return Select(selector, image, Whose::kUsers); }

std::string NameFor(const Topic& topic) { return topic.shelved ? topic.shelved->name + " (deleted)" : topic.name; }

std::string PartitionName(const Topic& topic, const Partition& partition) {
  if (topic.shelved) return topic.shelved->name + "/" + std::to_string(partition.number) + " (deleted)";
  const std::string space = topic.topic_namespace == kDefaultNamespace ? "" : topic.topic_namespace + "/";
  return space + topic.name + "/" + std::to_string(partition.number);
}

Result<PartitionChoice> SelectPartition(const TopicSelector& selector, int64_t partition, const Image& image) {
  const Result<const Topic*> topic = Select(selector, image, Whose::kAnybodys);
  if (!topic.ok()) return topic.status();
  const auto count = static_cast<int64_t>((*topic)->partitions.size());
  if (partition >= 0 && partition < count) return PartitionChoice{*topic, (*topic)->partitions[static_cast<size_t>(partition)].get()};
  return Refuse(Refusal::kPartitionNotFound, "topic " + Quoted((*topic)->name) + " has partitions 0.." + std::to_string(count - 1) +
                                                 ", not " + std::to_string(partition))
      .With("topic", (*topic)->name)
      .With("partition", std::to_string(partition))
      .With("partition_count", static_cast<uint64_t>(count));
}

std::string FirstNames(const std::vector<std::string>& names) {
  std::string text;
  for (size_t i = 0; i < std::min(names.size(), kNamesMax); ++i) text += (i == 0 ? "" : ", ") + names[i];
  return text;
}

std::string NamesOf(const std::vector<std::string>& names) {
  const std::string first = FirstNames(names);
  return names.size() <= kNamesMax ? first : first + " and " + std::to_string(names.size() - kNamesMax) + " more";
}

Status About(Status status, const PartitionChoice& choice) {
  return status.With("topic", choice.topic->name).With("partition", choice.partition->number);
}

std::string Describe(const TopicSelector& selector) { return selector.name.empty() ? selector.id.ToString() : Quoted(selector.name); }

}  // namespace flotilla::metadata
