#include "server/broker/calls/key_calls.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "proto/methods.h"
#include "proto/partitioner.h"
#include "server/broker/limits.h"
#include "server/broker/messages/describe.h"
#include "server/broker/messages/paging.h"
#include "server/broker/routing/retry.h"
#include "server/errors/error_codec.h"
#include "server/errors/refusal.h"
#include "server/feature_levels.h"
#include "server/metadata/compacted_topics.h"
#include "server/metadata/transactional_topics.h"
#include "server/partition/keys/scan_prefetch.h"
#include "storage/base/text.h"

namespace flotilla::broker {
namespace {

constexpr size_t kLookupBytesMax = limits::kMiB;  // of keys
constexpr int32_t kScanPageMax = 10'000;
constexpr size_t kScanPageDefault = 100;
// Each part is a call to its leader, and a node closes a connection that begins too many calls at once.
constexpr uint32_t kScanPartsInFlightMax = 500;
// gRPC clients accept 4 MiB by default; responses stay below 3 MiB.
constexpr size_t kAnswerBytesMax = 3 * limits::kMiB - 64 * limits::kKiB;
constexpr size_t kPartBytesMin = 64 * limits::kKiB;
// A partition stops waiting for a transaction this long before the call's deadline, so that its error is the one that the client gets.
constexpr raft::Tick kKeyReadMarginTicks = 2;
// Token prefixes: of a page, and of a part of a page that is forwarded to a leader.
constexpr std::string_view kAfterKey = "key:";
constexpr std::string_view kOfPartition = "partition:";
// A page's token ends with this and the topic's id. Below kOfTopicLevel, the next page may be asked of a node that refuses it.
constexpr char kOfTopic = '@';
constexpr uint32_t kOfTopicLevel = 9;

struct ScanPosition {
  std::optional<uint32_t> partition = {};
  std::optional<std::string> after = {};
};

// Nothing: the token is malformed.
std::optional<ScanPosition> ScanPositionOf(std::string_view token) {
  ScanPosition position;
  if (token.starts_with(kOfPartition)) {
    token.remove_prefix(kOfPartition.size());
    uint32_t number = 0;
    const auto [end, error] = std::from_chars(token.data(), token.data() + token.size(), number);
    if (error != std::errc()) return std::nullopt;
    position.partition = number;
    token.remove_prefix(static_cast<size_t>(end - token.data()));
    if (token.empty()) return position;
    token.remove_prefix(1);
  }
  if (token.empty()) return position;
  if (!token.starts_with(kAfterKey)) return std::nullopt;
  position.after = FromHex(token.substr(kAfterKey.size()));
  return position.after ? std::optional(position) : std::nullopt;
}

std::string TokenAfterKey(std::string_view key) { return std::string(kAfterKey) + ToHex(key); }

v1::StoredRecord StoredOf(const partition::KeyedRecord& record, uint32_t partition) {
  v1::StoredRecord stored;
  stored.mutable_record()->ParseFromArray(record.record.data(), static_cast<int>(record.record.size()));
  stored.set_partition(static_cast<int32_t>(partition));
  stored.set_offset(static_cast<int64_t>(record.offset.value()));
  stored.set_append_timestamp_ms(record.append_timestamp_ms);
  return stored;
}

template <typename Request>
std::optional<int32_t> NamedPartition(const Request& request) {
  return request.has_partition() ? std::optional(request.partition()) : std::nullopt;
}

// Before compaction was enabled, a key could be written to any partition. Unless they name a partition, Scan and Lookup return only the
// record in the key's own one.
void DropStrays(const metadata::Topic& topic, uint32_t partition, ScanRecords* scanned) {
  const auto partitions = static_cast<int32_t>(topic.partitions.size());
  if (partitions == 1) return;
  std::erase_if(scanned->records, [partitions, partition](const ScanRecords::Record& record) {
    return PartitionForKey(record.key, partitions) != static_cast<int32_t>(partition);
  });
}

struct ScanPage {
  std::string response;  // a ScanResponse without its token
  std::optional<std::string> upto;
  bool full = false;
};

// Returns the first `count` keys, as many as fit. Keys after `upto` are left out, because some partition has not been scanned that far.
ScanPage MergeScanPage(std::vector<ScanRecords::Record> records, std::optional<std::string> upto, size_t count) {
  const auto by_key = [](const ScanRecords::Record& a, const ScanRecords::Record& b) { return a.key < b.key; };
  if (upto) std::erase_if(records, [&upto](const ScanRecords::Record& record) { return record.key > *upto; });
  if (!std::is_sorted(records.begin(), records.end(), by_key)) std::sort(records.begin(), records.end(), by_key);
  size_t taken = 0;
  size_t bytes = 0;
  while (taken < std::min(count, records.size()) && (taken == 0 || bytes + records[taken].encoded.size() <= kAnswerBytesMax)) {
    bytes += records[taken++].encoded.size();
  }
  ScanPage page{.response = {}, .upto = std::move(upto), .full = taken == count || taken < records.size()};
  if (taken < records.size()) page.upto = std::string(records[taken - 1].key);
  page.response.reserve(bytes + (page.upto ? 2 * page.upto->size() + 16 : 0));  // with the token
  for (size_t i = 0; i < taken; ++i) page.response.append(records[i].encoded);
  return page;
}

}  // namespace

KeyCalls::KeyCalls(const MemberContext& member, LeaderWaits& waits)
    : member_(member), waits_(waits), prefetch_(std::make_unique<partition::ScanPrefetchPool>()) {
  member_.board.Register(this, &KeyCalls::Lookup, {.look = Look::kCopy});
  member_.board.Register(this, &KeyCalls::Scan, {.look = Look::kCopy});
}

KeyCalls::~KeyCalls() {
  member_.replicas.ForEachOpen(
      [this](GroupId, partition::Partition& partition) { partition.Forget(static_cast<partition::KeySink&>(*this)); });
  for (const auto& [token, part] : parts_) {
    if (part.wait != 0) waits_.Cancel(part.wait);
  }
}

// --- Calls

Result<KeyCalls::Call> KeyCalls::NewCall(PendingCall pending, const v1::TopicRef& ref, std::optional<int32_t> partition) {
  FLOTILLA_ASSIGN_OR_RETURN(const metadata::Topic* topic, FindTopic(ref, member_.image()));
  if (!metadata::IsCompacted(*topic)) {
    return Refuse(Refusal::kUnsupported, "topic " + Quoted(topic->name) +
                                             " is not compacted; to enable compaction: flotilla topic alter NAME --set cleanup=compact")
        .With("topic", topic->name)
        .With("setting", "cleanup");
  }
  const Caller* caller = pending.caller();
  if (caller == nullptr) return Status(Reason::kCancelled, "the call has ended");
  Call call{.caller = *caller, .topic = topic->id, .one_partition = pending.forwarded()};
  call.transactional = metadata::AcceptsTransactions(*topic);
  if (partition) {
    // The forwarding node has checked the level, and this node's metadata may be older.
    if (!call.one_partition) {
      FLOTILLA_RETURN_IF_ERROR(metadata::CheckLevel("reading keys by partition", feature::kKafkaTopics.level, member_.image()));
    }
    FLOTILLA_ASSIGN_OR_RETURN(const metadata::PartitionKey key, FindPartition(ref, *partition, member_.image()));
    call.partition = key.partition;
  } else if (metadata::HasFreeKeyPlacement(*topic)) {
    FLOTILLA_RETURN_IF_ERROR(metadata::CheckKeyDeterminesPartition(*topic));
    call.partition = 0;  // the only one, also if the topic grows during the call
  }
  // The forwarding node waits a little longer than the leader.
  call.deadline = member_.time.At(caller->deadline - limits::kAnswerMargin);
  return call;
}

void KeyCalls::AddPart(PendingCall pending, uint32_t partition, std::vector<int> keys) {
  Call& call = calls_.at(pending);
  const metadata::Topic* topic = member_.image().FindTopic(call.topic);
  const bool there = topic != nullptr && partition < topic->partitions.size();
  const GroupId group = there ? topic->partitions[partition]->group : kNoGroup;
  parts_.emplace(next_token_++, Part{.call = pending, .partition = partition, .group = group, .keys = std::move(keys)});
  ++call.open;
}

void KeyCalls::Lookup(PendingCall pending, const v1::LookupRequest& request) {
  Result<Call> call = NewCall(pending, request.topic(), NamedPartition(request));
  if (!call.ok()) return pending.Fail(call.status());
  const auto count = static_cast<size_t>(request.keys_size());
  size_t bytes = 0;
  for (const std::string& key : request.keys()) bytes += key.size();
  if (count == 0) return pending.Fail(WrongField("keys", "no keys to look up; name 1 to 1,000"));
  if (count > limits::kRequestItemsMax || bytes > kLookupBytesMax) {
    return pending.Fail(OverLimit("keys",
                                  std::to_string(count) + " keys with " + std::to_string(bytes) + " bytes; a call takes " +
                                      std::to_string(limits::kRequestItemsMax) + " with 1 MiB in all, send several",
                                  count, limits::kRequestItemsMax));
  }
  const auto partitions = static_cast<int32_t>(member_.image().FindTopic(call->topic)->partitions.size());
  std::map<uint32_t, std::vector<int>> by_partition;
  for (int i = 0; i < request.keys_size(); ++i) {
    by_partition[call->partition ? *call->partition : static_cast<uint32_t>(PartitionForKey(request.keys(i), partitions))].push_back(i);
  }
  call->lookup = request;
  call->results.resize(count);
  calls_.insert_or_assign(pending, *std::move(call));
  const uint64_t first = next_token_;
  for (auto& [partition, keys] : by_partition) AddPart(pending, partition, std::move(keys));
  for (uint64_t token = first, end = next_token_; token < end; ++token) Ask(token);
}

void KeyCalls::Scan(PendingCall pending, const v1::ScanRequest& request) {
  Result<Call> call = NewCall(pending, request.topic(), NamedPartition(request));
  if (!call.ok()) return pending.Fail(call.status());
  if (request.page_size() < 0 || request.page_size() > kScanPageMax) {
    return pending.Fail(InvalidField("page_size", std::to_string(request.page_size()) + "; use 1 to " + std::to_string(kScanPageMax) +
                                                      ", or 0 for " + std::to_string(kScanPageDefault)));
  }
  const std::string_view token = request.page_token();
  const size_t of_topic = std::min(token.find(kOfTopic), token.size());
  const std::optional<ScanPosition> position = ScanPositionOf(token.substr(0, of_topic));
  if (position && of_topic < token.size() && token.substr(of_topic + 1) != call->topic.ToString()) {
    return pending.Fail(
        InvalidField("page_token", "is from a scan of another topic, or of this one before it was deleted; start again without it"));
  }
  if (!position || position->partition.has_value() != call->one_partition) return pending.Fail(InvalidPageToken(request.page_token()));
  call->scan = request;
  call->after = position->after;
  if (!call->after && request.has_after_key()) call->after = request.after_key();
  call->count = request.page_size() == 0 ? kScanPageDefault : static_cast<size_t>(request.page_size());
  const bool one = call->one_partition;
  if (one) call->part_count = call->count;
  calls_.insert_or_assign(pending, *std::move(call));
  if (!one) return BeginScan(pending);
  AddPart(pending, *position->partition, {});
  Ask(next_token_ - 1);
}

void KeyCalls::BeginScan(PendingCall pending) {
  Call& call = calls_.at(pending);
  const metadata::Topic* topic = member_.image().FindTopic(call.topic);
  if (topic == nullptr) {
    calls_.erase(pending);
    return pending.Fail(Refuse(Refusal::kTopicNotFound, "the topic was deleted meanwhile"));
  }
  call.next_partition = call.partition.value_or(0);
  call.end_partition = call.partition ? *call.partition + 1 : static_cast<uint32_t>(topic->partitions.size());
  if (call.part_count == 0) call.part_count = ScanKeysPerPartition(call.count, call.end_partition - call.next_partition);
  const uint64_t first = next_token_;
  while (call.next_partition < call.end_partition && call.open < kScanPartsInFlightMax) AddPart(pending, call.next_partition++, {});
  for (uint64_t token = first, end = next_token_; token < end; ++token) Ask(token);
}

// --- Partitions

void KeyCalls::Ask(uint64_t token) {
  const auto found = parts_.find(token);
  if (found == parts_.end()) return;
  Part& part = found->second;
  part.wait = 0;
  part.here = false;
  const Call& call = calls_.at(part.call);
  partition::Partition* here = member_.replicas.Find(part.group);
  const Status serves = here == nullptr ? Status(Reason::kNoLeader, "this node does not have the partition") : here->MayServe();
  if (serves.ok()) return AskHere(token, *here);
  const Leader leader = member_.leaders.Of(part.group);
  const metadata::Node* node = leader.node == member_.self ? nullptr : member_.image().FindNode(leader.node);
  if (call.one_partition) return OnAnswer(token, {.status = serves, .records = {}, .upto = {}});
  if (node == nullptr || call.caller.require_leader) {
    const metadata::PartitionKey key{.topic = call.topic, .partition = part.partition};
    return OnAnswer(token,
                    {.status = LeaderIsElsewhere(member_.image(), key, node == nullptr ? Leader{} : leader), .records = {}, .upto = {}});
  }
  AskThere(token, *node);
}

void KeyCalls::AskHere(uint64_t token, partition::Partition& partition) {
  Part& part = parts_.at(token);
  part.here = true;
  const Call& call = calls_.at(part.call);
  const raft::Tick deadline = call.deadline - std::min(call.deadline, kKeyReadMarginTicks);
  if (call.lookup) {
    partition::KeyLookup lookup{.keys = {}, .stale_ok = call.lookup->stale_ok(), .deadline = deadline};
    for (const int i : part.keys) lookup.keys.push_back(call.lookup->keys(i));
    return partition.Lookup(std::move(lookup), token, *this);
  }
  const metadata::Topic* topic = member_.image().FindTopic(call.topic);
  const size_t parts = topic == nullptr || call.partition ? 1 : topic->partitions.size();
  partition::KeyScan scan{.prefix = call.scan->key_prefix(),
                          .after = call.after,
                          .count = call.part_count,
                          .bytes_max = std::max(partition::limits::kKeyAnswerBytesMax / parts, kPartBytesMin),
                          .stale_ok = call.scan->stale_ok(),
                          .deadline = deadline};
  scan.prefetch = prefetch_->Acquire(part.group, scan, member_.time.now());
  partition.Scan(std::move(scan), token, *this);
}

void KeyCalls::AskThere(uint64_t token, const metadata::Node& node) {
  const Part& part = parts_.at(token);
  const Call& call = calls_.at(part.call);
  // The first timeout is short, in case the leader is frozen. Repeating it could starve: each attempt waits for newer transactions.
  const Duration left = std::max<Duration>(member_.time.Until(call.deadline), member_.time.tick());
  NodeCall forwarded{.method = call.lookup ? PathOf<v1::LookupRequest>() : PathOf<v1::ScanRequest>(),
                     .principal = call.caller.principal,
                     .client_address = call.caller.address,
                     .timeout = part.held_back ? left : std::min(left, limits::kRepeatAfter)};
  if (call.lookup) {
    v1::LookupRequest lookup;
    lookup.mutable_topic()->set_topic_id(call.topic.ToString());
    if (call.partition) lookup.set_partition(static_cast<int32_t>(*call.partition));
    for (const int i : part.keys) lookup.add_keys(call.lookup->keys(i));
    lookup.set_stale_ok(call.lookup->stale_ok());
    forwarded.request = lookup.SerializeAsString();
  } else {
    v1::ScanRequest scan = *call.scan;
    scan.mutable_topic()->Clear();
    scan.mutable_topic()->set_topic_id(call.topic.ToString());
    if (call.partition) scan.set_partition(static_cast<int32_t>(*call.partition));
    scan.set_page_size(static_cast<int32_t>(call.part_count));
    scan.set_page_token(std::string(kOfPartition) + std::to_string(part.partition) + (call.after ? "/" + TokenAfterKey(*call.after) : ""));
    forwarded.request = scan.SerializeAsString();
  }
  member_.board.CallNode(node, std::move(forwarded), [this, token, lookup = call.lookup.has_value()](const NodeResponse& response) {
    Answer answer;
    if (!response.bytes.ok()) {
      answer.status = response.bytes.status();
    } else if (lookup) {
      v1::LookupResponse found;
      found.ParseFromString(*response.bytes);
      for (v1::LookupResult& result : *found.mutable_results()) {
        if (result.has_error() && answer.status.ok()) answer.status = ToStatus(result.error());
        answer.records.push_back(result.has_record() ? std::optional(std::move(*result.mutable_record())) : std::nullopt);
      }
    } else if (std::string next; std::optional<ScanRecords> scanned = DecodeScanRecords(Bytes::Copy(*response.bytes), &next)) {
      answer.scanned = *std::move(scanned);
      if (const auto position = ScanPositionOf(next); position) answer.upto = position->after;
    } else {
      answer.status = Status(Reason::kCorruptMessage, "the partition's leader sent a malformed page");
    }
    OnAnswer(token, std::move(answer));
  });
}

void KeyCalls::OnKeys(uint64_t token, partition::KeyAnswer answer) {
  // This may run before the partition's function has returned, so the rest is posted.
  member_.executor.Post([this, token, answer = std::make_shared<partition::KeyAnswer>(std::move(answer))] {
    prefetch_->Release(answer->prefetch.get(), answer->upto, member_.time.now());
    const auto part = parts_.find(token);
    if (part == parts_.end()) return;
    const uint32_t number = part->second.partition;
    const Call& call = calls_.at(part->second.call);
    Answer out{.status = answer->status, .records = {}, .upto = std::move(answer->upto)};
    if (call.scan) {
      out.scanned = EncodeScanRecords(answer->records, number);
      const metadata::Topic* topic = member_.image().FindTopic(call.topic);
      if (topic != nullptr && !call.partition) DropStrays(*topic, number, &out.scanned);
    } else {
      for (const std::optional<partition::KeyedRecord>& record : answer->records) {
        out.records.push_back(record ? std::optional(StoredOf(*record, number)) : std::nullopt);
      }
    }
    OnAnswer(token, std::move(out));
  });
}

void KeyCalls::OnReplicaClosing(GroupId group) {
  prefetch_->Forget(group);
  partition::Partition* closing = member_.replicas.Find(group);
  if (closing == nullptr) return;
  closing->Forget(static_cast<partition::KeySink&>(*this));
  std::vector<uint64_t> lost;
  for (const auto& [token, part] : parts_) {
    if (part.here && part.group == group && part.wait == 0) lost.push_back(token);
  }
  for (const uint64_t token : lost) {
    OnAnswer(token, {.status = Status(Reason::kNoLeader, "this node closed the partition; retry"), .records = {}, .upto = {}});
  }
}

void KeyCalls::OnLeaderAwaited(uint64_t token) { Ask(token); }

bool KeyCalls::WaitsOn(const Part& part, const Status& status) const {
  const Call& call = calls_.at(part.call);
  return status.reason() == Reason::kNotCaughtUp && call.transactional && !part.here && !part.held_back &&
         member_.time.Until(call.deadline) > 2 * limits::kAnswerMargin + member_.time.tick() * static_cast<int64_t>(kKeyReadMarginTicks);
}

void KeyCalls::OnAnswer(uint64_t token, Answer answer) {
  const auto found = parts_.find(token);
  if (found == parts_.end()) return;
  Part& part = found->second;
  Call& call = calls_.at(part.call);
  if (WaitsOn(part, answer.status)) {
    part.held_back = true;
    return Ask(token);
  }
  const bool again = MayRetry(answer.status, Idempotence::kReadOnly) && !call.one_partition && !call.caller.require_leader;
  if (again && call.deadline > member_.time.now()) {
    part.wait = waits_.Wait(part.group, call.deadline, token, *this);
    return;
  }
  if (again) answer.status = LeaderIsElsewhere(member_.image(), {.topic = call.topic, .partition = part.partition}, {});
  for (size_t i = 0; i < part.keys.size(); ++i) {
    v1::LookupResult result;
    if (!answer.status.ok()) {
      *result.mutable_error() = ToError(answer.status);
    } else if (i >= answer.records.size()) {
      break;  // the response was full: the client requests the key again
    } else if (answer.records[i]) {
      *result.mutable_record() = *std::move(answer.records[i]);
    }
    call.results[static_cast<size_t>(part.keys[i])] = std::move(result);
  }
  const PendingCall pending = part.call;
  if (answer.status.ok() && call.next_partition < call.end_partition) {
    member_.executor.Post([this, next = next_token_] { Ask(next); });
    AddPart(pending, call.next_partition++, {});
  }
  if (!call.lookup || call.one_partition) call.answers.emplace(part.partition, std::move(answer));
  parts_.erase(found);
  if (--call.open == 0) End(pending);
}

void KeyCalls::Tick() {
  prefetch_->Expire(member_.time.now());
  std::vector<uint64_t> late;
  for (const auto& [token, part] : parts_) {
    if (calls_.at(part.call).deadline <= member_.time.now()) late.push_back(token);
  }
  for (const uint64_t token : late) {
    const auto part = parts_.find(token);
    if (part == parts_.end()) continue;
    if (part->second.wait != 0) waits_.Cancel(std::exchange(part->second.wait, 0));
    OnAnswer(token,
             {.status = Status(Reason::kNoLeader, "the partition's leader did not answer in time; retry"), .records = {}, .upto = {}});
  }
}

// --- Completion

void KeyCalls::End(PendingCall pending) {
  const auto found = calls_.find(pending);
  Call call = std::move(found->second);
  calls_.erase(found);
  // A forwarded part: the forwarding node handles its failure.
  if (call.one_partition && !call.answers.begin()->second.status.ok()) {
    return pending.Fail(call.answers.begin()->second.status);
  }
  return call.lookup ? EndLookup(pending, std::move(call)) : EndScan(pending, std::move(call));
}

void KeyCalls::EndLookup(PendingCall pending, Call call) {
  v1::LookupResponse response;
  size_t bytes = 0;
  for (std::optional<v1::LookupResult>& result : call.results) {
    if (!result) break;
    bytes += result->ByteSizeLong() + 8;
    if (bytes > kAnswerBytesMax && response.results_size() != 0) break;
    *response.add_results() = *std::move(result);
  }
  AnswerCounted(pending, call, response.SerializeAsString());
}

void KeyCalls::EndScan(PendingCall pending, Call call) {
  // Each partition may have more keys after the last one that it scanned, so the page ends with the partition that got least far.
  const Answer* shortest = nullptr;
  std::vector<ScanRecords::Record> records;
  for (const auto& [partition, answer] : call.answers) {
    if (!answer.status.ok()) return pending.Fail(answer.status);
    if (answer.upto && (shortest == nullptr || *answer.upto < *shortest->upto)) shortest = &answer;
    records.insert(records.end(), answer.scanned.records.begin(), answer.scanned.records.end());
  }
  ScanPage page = MergeScanPage(std::move(records), shortest == nullptr ? std::nullopt : shortest->upto, call.count);
  const bool may_continue = shortest != nullptr && !page.full && !call.one_partition && call.deadline > member_.time.now();
  // A partition has more than its share of this page's keys, so all are asked again for more.
  const bool skewed = may_continue && call.part_count < call.count && shortest->scanned.records.size() == call.part_count;
  // An empty page is useless to the client, so the scan continues past deleted keys.
  const bool empty = may_continue && page.response.empty();
  if (skewed || empty) {
    if (skewed) call.part_count = std::min(call.count, 4 * call.part_count);
    if (empty) call.after = std::move(page.upto);
    call.answers.clear();
    calls_.emplace(pending, std::move(call));
    return BeginScan(pending);
  }
  v1::ScanResponse token;
  const bool names_topic = !call.one_partition && member_.image().feature_level() >= kOfTopicLevel;
  if (page.upto) token.set_next_page_token(TokenAfterKey(*page.upto) + (names_topic ? kOfTopic + call.topic.ToString() : ""));
  token.AppendToString(&page.response);
  AnswerCounted(pending, call, std::move(page.response));
}

void KeyCalls::AnswerCounted(PendingCall pending, const Call& call, std::string response) {
  const std::shared_ptr<Usage> usage = call.one_partition ? nullptr : member_.authorizer.Use(call.caller, call.topic);
  if (usage != nullptr) usage->read_bytes += response.size();
  pending.RespondBytes(std::move(response));
}

}  // namespace flotilla::broker
