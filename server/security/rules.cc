#include "server/security/rules.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <algorithm>
#include <memory>
#include <unordered_map>
#include <utility>

#include "flotilla/internal/v1/raw.pb.h"
#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/common.pb.h"
#include "flotilla/v1/queue.pb.h"
#include "flotilla/v1/security.pb.h"
#include "server/metadata/dead_letter_topics.h"
#include "server/security/limits.h"

namespace flotilla::security {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

constexpr Action kRead = Action::kRead;
constexpr Action kWrite = Action::kWrite;
constexpr Action kDescribe = Action::kDescribe;
constexpr Action kCreate = Action::kCreate;
constexpr Action kDelete = Action::kDelete;
constexpr Action kAlter = Action::kAlter;
constexpr Action kAdmin = Action::kAdmin;
constexpr Action kDescribeConfigs = Action::kDescribeConfigs;
constexpr Action kAlterConfigs = Action::kAlterConfigs;
constexpr Absent kIfAny = Absent::kNothing;

constexpr Term Cluster(Action action) { return {action}; }
constexpr Term Topic(Action action, std::string_view field = "topic", Absent absent = Absent::kAll) {
  return {action, Kind::kTopic, field, absent};
}
constexpr Term TopicsOfMember(std::string_view field) { return {kRead, Kind::kTopic, field, kIfAny, Form::kPattern}; }
constexpr Term DeletedTopic(Action action) { return {action, Kind::kTopic, "topic", Absent::kAll, Form::kDeleted}; }
constexpr Term Group(Action action, std::string_view field = "group", Absent absent = Absent::kAll) {
  return {action, Kind::kGroup, field, absent};
}
constexpr Term WorkQueue(Action action, std::string_view field = "queue", Absent absent = Absent::kAll) {
  return {action, Kind::kQueue, field, absent};
}
// Otherwise `create` or `alter` on a topic would be enough to become its reader.
constexpr Term ReadIfDeadLettersOfChanges(std::string_view field) { return {kRead, Kind::kTopic, field, kIfAny, Form::kDeadLettersOf}; }
constexpr Term TransactionalId(Action action, Absent absent = Absent::kAll) {
  return {action, Kind::kTransactionalId, "transactional_id", absent};
}
constexpr Term User(Action action, Absent absent = Absent::kAll) { return {action, Kind::kUser, "user", absent}; }
constexpr Term Path(Action action, std::string_view field, Absent absent = Absent::kAll, Form form = Form::kName) {
  return {action, Kind::kPath, field, absent, form};
}
constexpr Term AdminIfAny(std::string_view field) { return {kAdmin, Kind::kCluster, field, kIfAny}; }
// For calls whose answers or errors may name any topic.
constexpr Term kAllTopics = Topic(kDescribe, "");
constexpr Term kDeadLetterTopic = Topic(kWrite, "settings.dead_letter_topic", kIfAny);
constexpr Term kSession = Path(kWrite, "path", Absent::kAll, Form::kRoot);
constexpr Term kGateway = {Action::kImpersonate, Kind::kUser, "", Absent::kSome};

// NOLINTBEGIN(bugprone-invalid-enum-default-initialization): omitted terms get the defaults of Term, which the check overlooks
constexpr Rule kRules[] = {
    {"Health/Check", kOpen | kUnthrottled},
    {"Health/Watch", kOpen | kUnthrottled},
    {"ServerReflection/ServerReflectionInfo", kUnthrottled | kStream},

    {"LoginService/Login", kOpen | kSecret | kUnthrottled},
    {"LoginService/Authenticate", kSecret | kUnthrottled, {kGateway}},
    {"LoginService/LoginScram", kSecret | kUnthrottled, {kGateway}},
    {"LoginService/ListSignInProviders", kOpen | kSecret | kUnthrottled},
    {"LoginService/ExplainToken", kOpen | kSecret | kUnthrottled},
    {"LoginService/GetIdentity", kIdentity | kUnthrottled},

    {"ProduceService/InitProducer", 0, {Topic(kWrite, "topic", Absent::kSome).OrOnCluster(Action::kIdempotentWrite)}},
    {"ProduceService/Produce", kIn, {Topic(kWrite)}},
    {"ProduceService/ProduceStream", kIn | kStream, {Topic(kWrite, "request.topic")}},

    {"ConsumeService/Fetch", kOut, {Topic(kRead, "partitions.topic")}},
    {"ConsumeService/Subscribe", kOut | kStream, {Topic(kRead, "topics.topic")}},
    {"ConsumeService/GrantCredit", kUnthrottled, {Topic(kRead, "", Absent::kSome)}},
    {"ConsumeService/ListOffsets", kUnthrottled, {Topic(kDescribe, "items.topic")}},
    {"ConsumeService/Lookup", kOut, {Topic(kRead)}},
    {"ConsumeService/Scan", kOut, {Topic(kRead)}},

    {"GroupService/Poll", kOut, {Group(kRead), TopicsOfMember("topics"), Topic(kRead, "skip.topic", kIfAny)}},
    {"GroupService/Consume", kOut | kStream, {Group(kRead, "start.group"), TopicsOfMember("start.topics")}},
    {"GroupService/JoinGroup", kUnthrottled, {Group(kRead), TopicsOfMember("topics")}},
    {"GroupService/ConsumerHeartbeat", kUnthrottled, {Group(kRead), Topic(kRead, "topics.names", kIfAny)}},
    {"GroupService/JoinClassic", kUnthrottled, {Group(kRead)}},
    {"GroupService/SyncClassic", kUnthrottled, {Group(kRead)}},
    {"GroupService/Heartbeat", kUnthrottled, {Group(kRead)}},
    {"GroupService/LeaveGroup", kUnthrottled, {Group(kRead)}},
    {"GroupService/CommitOffsets", kUnthrottled, {Group(kRead), Topic(kRead, "offsets.topic", kIfAny)}},
    {"GroupService/GetGroup", 0, {Group(kDescribe)}},
    {"GroupService/ListGroups"},
    {"GroupService/GetOffsets", kUnthrottled, {Group(kDescribe), Topic(kDescribe, "topic", kIfAny)}},
    {"GroupService/DeleteOffsets", kChange, {Group(kAlter).InKafka(kDelete), Topic(kDescribe).InKafka(kRead)}},
    {"GroupService/ResetOffsets", kChange, {Group(kAlter), Topic(kDescribe, "topic", kIfAny)}},
    {"GroupService/DeleteGroup", kChange, {Group(kDelete)}},

    {"QueueService/Take", kOut, {WorkQueue(kRead), TopicsOfMember("topics"), kDeadLetterTopic}},
    // It extends leases. The coordinator checks the topic of each job.
    {"QueueService/Settle", kUnthrottled, {WorkQueue(kRead)}},
    {"QueueService/CreateQueue", kChange, {WorkQueue(kRead), TopicsOfMember("topics"), kDeadLetterTopic}},
    {"QueueService/GetQueue", 0, {WorkQueue(kDescribe)}},
    {"QueueService/ListQueues"},
    {"QueueService/AlterQueue",
     kChange,
     {WorkQueue(kAlter), Topic(kDescribe, "remove_topics", kIfAny), Topic(kDescribe, "reset_offsets.topic", kIfAny).InKafka(kRead),
      kDeadLetterTopic}},
    {"QueueService/RedriveQueue", kChange, {WorkQueue(kAlter)}},
    {"QueueService/DeleteQueue", kChange, {WorkQueue(kDelete)}},
    {"QueueService/ExportQueue", 0, {WorkQueue(kDescribe)}},
    // The queue will read each topic that the state names, and may copy its records to the dead-letter topic.
    {"QueueService/ImportQueue",
     kChange,
     {WorkQueue(kAlter, "state.queue"), Topic(kRead, "state.topics.topic", kIfAny), Topic(kRead, "state.sources.topic", kIfAny),
      Topic(kRead, "state.sources.dead_letter_topic", kIfAny), TopicsOfMember("state.subscription"),
      Topic(kWrite, "state.settings.dead_letter_topic", kIfAny)}},

    {"TransactionService/Commit",
     kIn,
     {Topic(kWrite, "writes.topic", kIfAny), Group(kRead, "group", kIfAny), WorkQueue(kRead, "queue", kIfAny),
      TransactionalId(kWrite, kIfAny)}},
    {"TransactionService/InitTransactions", 0, {TransactionalId(kWrite)}},
    // A throttled call would keep its transaction open, and so hold back the readers of other users.
    {"TransactionService/Begin", kUnthrottled, {TransactionalId(kWrite)}},
    {"TransactionService/End", kUnthrottled, {TransactionalId(kWrite)}},
    // The coordinator checks a transaction that is named only by its id.
    {"TransactionService/GetTransaction", kUnthrottled, {TransactionalId(kDescribe, kIfAny)}},
    {"TransactionService/ListTransactions", 0, {Topic(kDescribe, "topic", kIfAny)}},
    {"TransactionService/AbortTransaction", kChange, {TransactionalId(kAlter, Absent::kCluster)}},
    {"TransactionService/DescribeProducers", 0, {Topic(kDescribe, "partition.topic").InKafka(kRead)}},

    {"AdminService/CreateTopic", kChange, {Topic(kCreate).OrOnCluster(kCreate), ReadIfDeadLettersOfChanges("topic")}},
    {"AdminService/GetTopic", kUnthrottled, {Topic(kDescribe)}},
    {"AdminService/ListTopics"},
    {"AdminService/DeleteTopic", kChange, {Topic(kDelete).OrOnCluster(kDelete), Topic(kDelete).InKafka(kDescribe).OrOnCluster(kDelete)}},
    // Under a new name the records would be readable for others.
    {"AdminService/UndeleteTopic", kChange, {DeletedTopic(kCreate), DeletedTopic(kRead), Topic(kCreate, "new_name", kIfAny)}},
    {"AdminService/SetReplicationFactor", kChange, {Topic(kAlter)}},
    {"AdminService/AddPartitions", kChange, {Topic(kAlter)}},
    {"AdminService/SetTopicMode", kChange, {Topic(kAlter)}},
    {"AdminService/ListPartitions", 0, {Topic(kDescribe, "topic", kIfAny)}},
    {"AdminService/TrimPartition", kChange, {Topic(kDelete, "partition.topic")}},
    {"AdminService/MovePartition", kChange, {Cluster(kAlter), Topic(kDescribe, "partition.topic")}},
    {"AdminService/RebuildReplica", kChange, {Cluster(kAlter), Topic(kDescribe, "partition.topic")}},
    {"AdminService/UnsafeRecoverPartition", kChange, {Cluster(kAdmin)}},
    {"AdminService/CancelMove", kChange, {Cluster(kAlter), Topic(kDescribe, "partition.topic")}},
    {"AdminService/ListMoves", 0, {Cluster(kDescribe), kAllTopics.OrOnCluster(kDescribe)}},
    {"AdminService/GetConfig", kUnthrottled, {Topic(kDescribe, "resource.topic", Absent::kCluster).InKafka(kDescribeConfigs)}},
    {"AdminService/UpdateConfig",
     kChange,
     {Topic(kAlter, "resource.topic", Absent::kCluster).InKafka(kAlterConfigs), ReadIfDeadLettersOfChanges("resource.topic")}},

    {"ClusterService/InitCluster", kChange, {Cluster(kAdmin)}},
    {"ClusterService/GetServerInfo", kUnthrottled | kForNodes},
    {"ClusterService/ListNodes", kForNodes, {Cluster(kDescribe), kAllTopics}},
    {"ClusterService/GetNode", kForNodes, {Cluster(kDescribe), kAllTopics}},
    {"ClusterService/DrainNode", kChange | kForNodes, {Cluster(kAlter), kAllTopics}},
    {"ClusterService/UndrainNode", kChange | kForNodes, {Cluster(kAlter), kAllTopics}},
    {"ClusterService/CheckSafeToStop", kForNodes, {Cluster(kDescribe), kAllTopics}},
    {"ClusterService/DecommissionNode", kChange, {Cluster(kAlter), kAllTopics}},
    {"ClusterService/RecommissionNode", kChange, {Cluster(kAlter), kAllTopics}},
    {"ClusterService/RemoveNode", kChange, {Cluster(kAlter), kAllTopics}},
    {"ClusterService/StartBalance", kChange, {Cluster(kAlter), kAllTopics}},
    {"ClusterService/GetBalance", 0, {Cluster(kDescribe)}},
    {"ClusterService/CancelBalance", kChange, {Cluster(kAlter)}},
    {"ClusterService/RaiseFeatureLevel", kChange, {Cluster(kAdmin)}},
    {"ClusterService/GetHealth", kForNodes, {Cluster(kDescribe), kAllTopics}},
    {"ClusterService/GetRackTraffic", 0, {Cluster(kDescribe)}},
    {"ClusterService/GetQuorum", 0, {Topic(kDescribe, "partition.topic", Absent::kCluster)}},
    {"ClusterService/TransferLeadership", kChange, {Cluster(kAlter), Topic(kDescribe, "partition.topic", kIfAny)}},
    {"ClusterService/GetMetadata", kUnthrottled, {Topic(kDescribe, "topics", kIfAny)}},
    {"ClusterService/WatchMetadata", kUnthrottled | kStream, {Topic(kDescribe, "topics", kIfAny)}},

    {"CoordinationService/OpenSession", 0, {kSession}},
    {"CoordinationService/KeepAlive", kUnthrottled, {kSession}},
    {"CoordinationService/KeepAliveStream", kUnthrottled | kStream, {kSession}},
    {"CoordinationService/CloseSession", kUnthrottled, {kSession}},
    {"CoordinationService/Lock", 0, {Path(kWrite, "name")}},
    {"CoordinationService/Unlock", kUnthrottled, {Path(kWrite, "name")}},
    {"CoordinationService/ForceUnlock", kChange, {Path(kAdmin, "name")}},
    {"CoordinationService/DescribeLock", 0, {Path(kRead, "name")}},
    {"CoordinationService/ListLocks", 0, {Path(kRead, "prefix", Absent::kAll, Form::kPrefix)}},
    {"CoordinationService/Campaign", 0, {Path(kWrite, "name")}},
    {"CoordinationService/Resign", kUnthrottled, {Path(kWrite, "name")}},
    {"CoordinationService/ObserveLeader", kStream, {Path(kRead, "name")}},
    {"CoordinationService/RaiseFence", 0, {Topic(kWrite)}},
    {"CoordinationService/Put", kIn, {Path(kWrite, "key")}},
    {"CoordinationService/Get", kOut, {Path(kRead, "key")}},
    {"CoordinationService/Delete", 0, {Path(kWrite, "key")}},
    {"CoordinationService/Range", kOut, {Path(kRead, "prefix", Absent::kAll, Form::kPrefix)}},
    {"CoordinationService/ListRoots"},
    {"CoordinationService/Transact", kIn, {Path(kRead, "conditions.key", kIfAny), Path(kWrite, "writes.key", kIfAny)}},
    {"CoordinationService/Watch", kOut | kStream, {Path(kRead, "key", kIfAny), Path(kRead, "prefix", kIfAny, Form::kPrefix)}},
    // The same calls as nodes forward them to the coordinator. There a Put is a Transact, and its expected revision is a condition.
    {"PathService/Acquire", 0, {Path(kWrite, "lock.name")}},
    {"PathService/Unlock", 0, {Path(kWrite, "name")}},
    {"PathService/ForceUnlock", 0, {Path(kAdmin, "name")}},
    {"PathService/Get", 0, {Path(kRead, "key")}},
    {"PathService/Range", 0, {Path(kRead, "prefix", Absent::kAll, Form::kPrefix)}},
    {"PathService/Transact", 0, {Path(kWrite, "writes.key", kIfAny)}},

    {"SecurityService/GetAuth", kUnthrottled, {Cluster(kAdmin)}},
    {"SecurityService/UpdateAuth", kChange | kUnthrottled, {Cluster(kAdmin)}},
    {"SecurityService/SetProvider", kChange | kSecret | kUnthrottled, {Cluster(kAdmin)}},
    {"SecurityService/DeleteProvider", kChange | kUnthrottled, {Cluster(kAdmin)}},
    {"SecurityService/CreateUser", kChange | kUnthrottled, {User(kCreate).OrOnCluster(kAlter), AdminIfAny("roles")}},
    {"SecurityService/UpdateUser",
     kChange | kUnthrottled,
     {User(kAlter).OrOnCluster(kAlter), AdminIfAny("new_roles"), AdminIfAny("old_roles")}},
    {"SecurityService/DeleteUser", kChange | kUnthrottled, {User(kDelete)}},
    {"SecurityService/ListUsers", kUnthrottled},
    {"SecurityService/CreateApiKey", kChange | kSecret | kUnthrottled, {User(kAlter)}},
    {"SecurityService/DeleteApiKey", kChange | kUnthrottled, {User(kAlter)}},
    {"SecurityService/AddGrants", kChange | kUnthrottled, {Cluster(kAdmin).OrOnCluster(kAlter)}},
    {"SecurityService/RemoveGrants", kChange | kUnthrottled, {Cluster(kAdmin).OrOnCluster(kAlter)}},
    {"SecurityService/ListGrants", kUnthrottled, {Cluster(kAdmin).OrOnCluster(kDescribe)}},
    {"SecurityService/CheckAccess", kUnthrottled, {User(kDescribe, kIfAny)}},
    {"SecurityService/SetQuota", kChange | kUnthrottled, {Cluster(kAdmin).OrOnCluster(kAlterConfigs)}},
    {"SecurityService/ListQuotas", kUnthrottled, {Cluster(kAdmin).OrOnCluster(kDescribeConfigs)}},
    {"SecurityService/ListAuditEvents", kUnthrottled, {Cluster(kAdmin)}},
    {"SecurityService/GetTopicUsage", 0, {Topic(kDescribe)}},
    // Its handler audits it, and only if it returns subjects.
    {"SecurityService/ExportAccess", kSecret | kUnthrottled, {Cluster(kAdmin)}},
    {"SecurityService/ImportAccess", kChange | kSecret | kUnthrottled, {Cluster(kAdmin)}},
};
// NOLINTEND(bugprone-invalid-enum-default-initialization)

const google::protobuf::Descriptor* RequestTypeOf(const Rule& rule) {
  const std::string type = std::string(rule.call.substr(rule.call.find('/') + 1)) + "Request";
  const google::protobuf::DescriptorPool& pool = *google::protobuf::DescriptorPool::generated_pool();
  const google::protobuf::Descriptor* descriptor = pool.FindMessageTypeByName("flotilla.v1." + type);
  if (descriptor == nullptr) descriptor = pool.FindMessageTypeByName("flotilla.internal.v1." + type);
  CHECK(descriptor != nullptr) << type;
  // The raw form has the same fields, and leaves the records unparsed.
  return rule.call == "TransactionService/Commit" ? internal::v1::RawCommitRequest::descriptor() : descriptor;
}

// Null: the bytes do not decode.
std::unique_ptr<Message> Decode(const Rule& rule, std::string_view bytes) {
  std::unique_ptr<Message> request(google::protobuf::MessageFactory::generated_factory()->GetPrototype(RequestTypeOf(rule))->New());
  return request->ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) ? std::move(request) : nullptr;
}

Status NotDecodable(const Rule& rule) {
  return Status(Reason::kCorruptMessage, "the request of " + std::string(rule.call) + " does not decode");
}

void KeepOnlyNames(v1::ImportAccessRequest* request) {
  for (v1::ExportedSubject& subject : *request->mutable_subjects()) {
    std::string name = subject.subject();
    subject.Clear();
    subject.set_subject(std::move(name));
  }
}

// Returns whether there were any.
template <typename Request>
bool HideScramSecrets(Message* message) {
  auto* request = dynamic_cast<Request*>(message);
  if (request == nullptr) return false;
  for (v1::ScramCredential& credential : *request->mutable_scram_credentials()) {
    credential.clear_salt();
    if (!credential.salted_password().empty()) credential.set_salted_password("(secret)");
  }
  return !request->scram_credentials().empty();
}

void DropJobs(v1::ImportQueueRequest* request) {
  request->mutable_state()->clear_sources();
  request->mutable_state()->clear_jobs();
}

bool ChangesDeadLettersOf(const Message& request) {
  const std::string setting(metadata::kDeadLettersOfSetting);
  if (const auto* create = dynamic_cast<const v1::CreateTopicRequest*>(&request)) return create->config().contains(setting);
  const auto& update = dynamic_cast<const v1::UpdateConfigRequest&>(request);
  return update.set_values().contains(setting) || std::count(update.unset_names().begin(), update.unset_names().end(), setting) != 0;
}

// The operation that Kafka would check on the group. kNone: the request has no `as_share_group`.
Action ShareGroupOperation(const Message& request, Action action) {
  const FieldDescriptor* field = request.GetDescriptor()->FindFieldByName("as_share_group");
  if (field == nullptr || !request.GetReflection()->GetBool(request, field)) return Action::kNone;
  if (const auto* get = dynamic_cast<const v1::GetQueueRequest*>(&request)) return get->settings_only() ? kDescribeConfigs : kDescribe;
  const auto* alter = dynamic_cast<const v1::AlterQueueRequest*>(&request);
  if (alter == nullptr) return action;
  if (alter->has_settings()) return kAlterConfigs;
  return alter->remove_topics().empty() ? kRead : kDelete;
}

// Gathers the needs of one term.
class TermReader {
 public:
  TermReader(const metadata::Image& image, const Term& term, std::set<Need>* needs) : image_(image), term_(term), needs_(*needs) {}

  void Read(const Message& request) {
    if (term_.form == Form::kDeadLettersOf && !ChangesDeadLettersOf(request)) return;
    if (term_.kind == Kind::kQueue) on_group_ = ShareGroupOperation(request, term_.action);
    if (!term_.field.empty()) Walk(request, term_.field);
    if (found_ || term_.absent == Absent::kNothing) return;
    if (term_.absent == Absent::kCluster) return Add({.action = term_.action, .kind = Kind::kCluster});
    Add("", term_.absent == Absent::kAll ? Extent::kAll : Extent::kSome);
  }

 private:
  void Walk(const Message& message, std::string_view way) {  // NOLINT(misc-no-recursion): bounded by the length of the field path
    if (way.empty()) return AddTopic(dynamic_cast<const v1::TopicRef&>(message));
    const std::string_view step = way.substr(0, way.find('.'));
    const std::string_view rest = way.substr(std::min(way.size(), step.size() + 1));
    const FieldDescriptor* field = message.GetDescriptor()->FindFieldByName(std::string(step));
    CHECK(field != nullptr) << term_.field;
    const google::protobuf::Reflection& fields = *message.GetReflection();
    const bool text = field->cpp_type() == FieldDescriptor::CPPTYPE_STRING;
    if (!field->is_repeated()) {
      if (!fields.HasField(message, field)) return;
      return text ? AddText(fields.GetString(message, field)) : Walk(fields.GetMessage(message, field), rest);
    }
    for (int i = 0; i < fields.FieldSize(message, field) && needs_.size() <= limits::kNeedsMax; ++i) {
      if (text) AddText(fields.GetRepeatedString(message, field, i));
      else Walk(fields.GetRepeatedMessage(message, field, i), rest);
    }
  }
  void AddTopic(const v1::TopicRef& topic) {
    const std::optional<Uuid> id = Uuid::FromText(topic.topic_id());
    const metadata::Topic* known = id ? image_.FindTopic(*id) : nullptr;
    const bool own = known != nullptr && known->topic_namespace == metadata::kSystemNamespace;
    // A grant on a user topic does not apply to the system topic of the same name.
    if (own || topic.topic_namespace() == metadata::kSystemNamespace) Add({.action = term_.action, .kind = Kind::kCluster});
    const NamedTopic named{.name = topic.name(), .id = topic.topic_id()};
    const bool deleted = term_.form == Form::kDeleted || topic.topic_namespace() == metadata::kDeletedNamespace;
    for (Need& need : deleted ? NeedsOfDeleted(image_, term_.action, named) : NeedsOf(image_, term_.action, named)) Add(std::move(need));
  }
  void AddText(std::string_view text) {
    if (term_.form == Form::kRoot) return Add(text.substr(0, text.find('/', 1)), Extent::kSome);
    if (term_.form == Form::kPattern && text.ends_with('*')) return Add(text.substr(0, text.size() - 1), Extent::kAll);
    Add(text, term_.form == Form::kPrefix ? Extent::kAll : Extent::kOne);
  }
  void Add(std::string_view name, Extent extent) {
    if (term_.kind == Kind::kCluster) return Add({.action = term_.action, .kind = Kind::kCluster});
    Add({.action = term_.action, .kind = term_.kind, .name = std::string(name), .extent = extent});
  }
  void Add(Need need) {
    found_ = true;
    need.kafka = term_.kafka;
    need.kafka.on_group = on_group_;
    needs_.insert(std::move(need));
  }

  const metadata::Image& image_;
  const Term& term_;
  std::set<Need>& needs_;
  Action on_group_ = Action::kNone;
  bool found_ = false;
};

}  // namespace

const Rule* FindRule(std::string_view method) {
  static const auto kByCall = [] {
    std::unordered_map<std::string_view, const Rule*> rules;
    for (const Rule& rule : kRules) rules.emplace(rule.call, &rule);
    return rules;
  }();
  const auto found = kByCall.find(method.substr(method.rfind('.') + 1));
  return found == kByCall.end() ? nullptr : found->second;
}

Result<std::set<Need>> NeedsOf(const metadata::Image& image, const Rule& rule, std::string_view request) {
  if (rule.terms.front().action == Action::kNone) return std::set<Need>();
  const std::unique_ptr<Message> message = Decode(rule, request);
  return message == nullptr ? NotDecodable(rule) : NeedsOf(image, rule, *message);
}

Result<std::set<Need>> NeedsOf(const metadata::Image& image, const Rule& rule, const Message& request) {
  std::set<Need> needs;
  if (rule.terms.front().action == Action::kNone) return needs;
  // A handler may parse a request as another message with the same encoding.
  const bool converts = request.GetDescriptor() != RequestTypeOf(rule);
  const std::unique_ptr<Message> converted = converts ? Decode(rule, request.SerializeAsString()) : nullptr;
  if (converts && converted == nullptr) return NotDecodable(rule);
  for (const Term& term : rule.terms) {
    if (term.action != Action::kNone) TermReader(image, term, &needs).Read(converted ? *converted : request);
  }
  if (needs.size() <= limits::kNeedsMax) return needs;
  return Status(Reason::kLimitExceeded, "the request names more than " + std::to_string(limits::kNeedsMax) + " resources; name fewer")
      .With("limit", limits::kNeedsMax);
}

RequestText TextOf(const Rule& rule, std::string_view request) {
  const std::unique_ptr<Message> message = Decode(rule, request);
  if (message == nullptr) return {};
  const google::protobuf::Reflection& fields = *message->GetReflection();
  const FieldDescriptor* password = message->GetDescriptor()->FindFieldByName("password");
  const FieldDescriptor* validate_only = message->GetDescriptor()->FindFieldByName("validate_only");
  RequestText told{.text = {},
                   .had_password = password != nullptr && !fields.GetString(*message, password).empty(),
                   .validate_only = validate_only != nullptr && fields.GetBool(*message, validate_only)};
  if (told.had_password) fields.SetString(message.get(), password, "(secret)");
  told.had_password |= HideScramSecrets<v1::CreateUserRequest>(message.get()) || HideScramSecrets<v1::UpdateUserRequest>(message.get());
  if (auto* access = dynamic_cast<v1::ImportAccessRequest*>(message.get())) KeepOnlyNames(access);
  if (auto* queue = dynamic_cast<v1::ImportQueueRequest*>(message.get())) DropJobs(queue);
  if (auto* set = dynamic_cast<v1::SetProviderRequest*>(message.get())) {  // a wrong file may have private keys
    set->mutable_provider()->clear_keys();
    set->mutable_provider()->clear_ca_certificates();
  }
  message->DiscardUnknownFields();
  told.text = message->ShortDebugString().substr(0, limits::kAuditDetailBytesMax);  // escaped, so it can be cut anywhere
  return told;
}

}  // namespace flotilla::security
