#include "server/broker/cluster/log_comparisons.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <string>
#include <utility>

#include "server/broker/limits.h"
#include "server/broker/replicas/committed_entry.h"
#include "server/metadata/partition_plan.h"
#include "server/metadata/tiered_topics.h"
#include "storage/base/text.h"

namespace flotilla::broker {
namespace {

constexpr std::string_view kCompareLogs = "/flotilla.internal.v1.MembershipService/CompareLogs";
// Each costs the leader a disk read, and its fetches wait for the same thread.
constexpr size_t kComparedEntriesMax = 100;
constexpr size_t kComparedReadBytes = flotilla::limits::kMiB;
constexpr Duration kCompareAgainAfter = std::chrono::milliseconds(500);

Status MissingAtLeader(const internal::v1::CommittedEntry& entry) {
  return raft::Divergence("the leader of group " + std::to_string(entry.group()) + " lacks the committed entry " +
                          std::to_string(entry.index()) + ", which ends at offset " + std::to_string(entry.end_offset()));
}

Status NoLongerStored() { return Status(Reason::kOffsetOutOfRange, "the cluster has deleted the group's records up to there"); }

Status NotComparable() { return Status(Reason::kTrimmed, "the leader has no readable record at the entry's last offset"); }

}  // namespace

LogComparisons::LogComparisons(const MemberContext& member, const storage::LogReader& store, raft::BlockingExecutor& readers)
    : member_(member), store_(store), readers_(readers) {
  member_.board.Register(this, &LogComparisons::Serve, {.name = kCompareLogs, .repeatable = true});
}

LogComparisons::~LogComparisons() {
  for (const auto& [token, search] : searches_) member_.reads.Cancel(search.ticket);
}

void LogComparisons::Tick() {
  requests_.remove_if([this](const Request& request) { return request.call.cancelled() || TryToAnswer(request); });
  // An older image could lack a group that the cluster has.
  if (!questions_.empty() && member_.replicas.confirmed()) AskLeaders();
}

// --- Asking

void LogComparisons::Compare(const internal::v1::CommittedEntry& entry, Done done, std::optional<Offset> first) {
  questions_.push_back({.entry = entry, .done = std::move(done), .unread = first});
}

void LogComparisons::CompareReplica(GroupId group, Done done) {
  const Result<storage::GroupState> state = store_.Load(group);
  if (!state.ok()) return member_.executor.Post([then = std::move(done), unreadable = state.status()] { then(unreadable); });
  const LogIndex commit = std::max(state->hard_state.commit, member_.replicas.AppliedIndex(group));
  readers_.Post([this, group, commit, then = std::move(done)] {
    member_.executor.Post([this, then, read = ReadCommittedEntry(store_, group, commit)] {
      const std::optional<internal::v1::CommittedEntry> entry = read.ok() ? *read : std::nullopt;
      entry ? Compare(*entry, then) : then(read.status());
    });
  });
}

// The leader table keeps the highest term, which may be that of a replica that has moved away. So the current replicas are asked in turn.
NodeId LogComparisons::GuessLeader(const Question& question) const {
  const GroupId group{question.entry.group()};
  const NodeId known = member_.leaders.Of(group).node;
  const metadata::Partition* partition = member_.image().FindPartition(group);
  if (partition == nullptr || (known != NodeId{} && question.attempts % 2 == 0)) return known;
  std::vector<ReplicaId> replicas = partition->Existing();
  std::erase_if(replicas, [this](ReplicaId replica) {
    const metadata::Node* node = member_.image().FindNode(replica.node);
    return node == nullptr || !node->alive;
  });
  return replicas.empty() ? known : replicas[question.attempts / 2 % replicas.size()].node;
}

void LogComparisons::AskLeaders() {
  const metadata::Image& image = member_.image();
  std::map<NodeId, std::vector<Question>> by_leader;
  for (Question& question : std::exchange(questions_, {})) {
    const GroupId group{question.entry.group()};
    const NodeId leader = GuessLeader(question);
    if (group != metadata::kMetadataGroup && !image.groups.Contains(group)) {
      const Status verdict =
          group < image.next_group ? NoLongerStored() : raft::Divergence("the cluster has no group " + std::to_string(group.value()));
      member_.executor.Post([done = std::move(question.done), verdict] { done(verdict); });
    } else if (question.ask_at > member_.time.now() || image.FindNode(leader) == nullptr || asked_.contains(leader) ||
               by_leader[leader].size() == kComparedEntriesMax) {
      questions_.push_back(std::move(question));
    } else {
      by_leader[leader].push_back(std::move(question));
    }
  }
  for (auto& [leader, questions] : by_leader) {
    internal::v1::CompareLogsRequest request;
    for (const Question& question : questions) *request.add_entries() = question.entry;
    asked_.insert(leader);
    member_.network.Call(
        image.FindNode(leader)->description.peer_address, kCompareLogs, request.SerializeAsString(), limits::kPeerCallTimeout,
        [this, node = leader, asked = std::move(questions)](const Result<std::string>& answer) { OnAnswer(node, asked, answer); });
  }
}

void LogComparisons::OnAnswer(NodeId leader, std::vector<Question> asked, const Result<std::string>& answer) {
  asked_.erase(leader);
  internal::v1::CompareLogsResponse response;
  const bool answered = answer.ok() && response.ParseFromString(*answer) && response.matches_size() == std::ssize(asked);
  int position = 0;
  for (Question& question : asked) {
    const internal::v1::LogMatch match = answered ? response.matches(position++) : internal::v1::LOG_MATCH_UNSPECIFIED;
    if (match == internal::v1::LOG_MATCH_CONTAINED) {
      OnContained(std::move(question));
    } else if (match == internal::v1::LOG_MATCH_TRIMMED) {
      OnTrimmed(std::move(question));
    } else if (match == internal::v1::LOG_MATCH_DIVERGED) {
      question.done(MissingAtLeader(question.entry));
    } else {
      AskAgainLater(std::move(question));
    }
  }
}

void LogComparisons::AskAgainLater(Question question) {
  question.ask_at = member_.time.In(kCompareAgainAfter);
  ++question.attempts;
  questions_.push_back(std::move(question));
}

void LogComparisons::OnTrimmed(Question question) {
  const Offset end{question.entry.end_offset()};
  if (end == Offset{0} || !KeepsTrimmedRecords(member_.image(), GroupId{question.entry.group()})) return question.done(NoLongerStored());
  Probe({.question = std::move(question), .low = Offset{0}, .high = end, .probe = end - 1});
}

void LogComparisons::OnContained(Question question) {
  const Offset end{question.entry.end_offset()};
  const Offset first = question.unread.value_or(end);
  const metadata::PartitionKey* key = member_.image().groups.Find(GroupId{question.entry.group()});
  if (first >= end || key == nullptr || !metadata::IsTiered(*member_.image().FindTopic(key->topic))) return question.done(Status());
  Probe({.question = std::move(question), .low = first, .high = end, .probe = first, .reads_all = true});
}

void LogComparisons::OnRecordsRead(Question question, const ReadAnswer& answer) {
  const Reason reason = answer.status.reason();
  if (reason == Reason::kObjectDamaged || RefusalOf(answer.status) == Refusal::kTopicNotFound) return question.done(NotComparable());
  const Offset next = reason == Reason::kOffsetOutOfRange
                          ? Offset{ParseNumber<uint64_t>(answer.status.Detail("log_start_offset").value_or("")).value_or(0)}
                      : answer.status.ok() ? answer.result.next_offset
                                           : Offset{};
  if (next <= question.unread) return AskAgainLater(std::move(question));
  question.unread = next;
  OnContained(std::move(question));
}

void LogComparisons::Probe(Search search) {
  const metadata::PartitionKey* key = member_.image().groups.Find(GroupId{search.question.entry.group()});
  if (key == nullptr) return search.question.done(NoLongerStored());
  const ReadCall call{.partition = *key,
                      .start = search.probe,
                      .max_bytes = search.reads_all ? kComparedReadBytes : 1,
                      .deadline = member_.time.In(limits::kPeerCallTimeout),
                      .isolation = IsolationLevel::kReadUncommitted};
  const Caller self{.principal = "", .address = "", .deadline = member_.time.clock().Now() + limits::kPeerCallTimeout};
  search.ticket = member_.reads.Fetch(call, self, ++last_token_, *this);
  searches_.emplace(last_token_, std::move(search));
}

void LogComparisons::OnRead(uint64_t token, ReadAnswer answer) {
  Search search = std::move(searches_.extract(token).mapped());
  if (search.reads_all) return OnRecordsRead(std::move(search.question), answer);
  const Question& question = search.question;
  const Offset end{question.entry.end_offset()};
  const Reason reason = answer.status.reason();
  const partition::FetchResult& result = answer.result;
  if (reason == Reason::kOffsetOutOfRange) {
    if (search.probe + 1 == end) return question.done(NoLongerStored());
    search.low = search.probe + 1;
  } else if (reason == Reason::kObjectDamaged || RefusalOf(answer.status) == Refusal::kTopicNotFound) {
    return question.done(NotComparable());
  } else if (!answer.status.ok() || (result.batches.empty() && result.next_offset <= search.probe)) {
    return AskAgainLater(std::move(search.question));
  } else if ((result.batches.empty() ? result.next_offset : result.batches.front().base_offset) >= search.high) {
    search.high = search.probe;
  } else if (result.batches.empty()) {
    search.low = result.next_offset;
  } else {
    const partition::FetchedBatch& batch = result.batches.front();
    if (batch.leader_epoch > Term{question.entry.term()}) return question.done(MissingAtLeader(question.entry));
    search.low = std::max(search.probe + 1, batch.base_offset + batch.record_count);
    if (search.low >= end) return OnContained(std::move(search.question));
  }
  if (search.low >= search.high) return question.done(NotComparable());
  search.probe = search.low + (search.high - search.low) / 2;
  Probe(std::move(search));
}

// --- Answering

void LogComparisons::Serve(PendingCall call, const internal::v1::CompareLogsRequest& message) {
  if (const auto count = static_cast<size_t>(message.entries_size()); count > limits::kRequestItemsMax) {
    return call.Fail(WrongField("entries", std::to_string(count) + " entries; the limit is " + std::to_string(limits::kRequestItemsMax)));
  }
  Request request{.call = call, .message = message, .beat = member_.host.Beat()};
  if (!TryToAnswer(request)) requests_.push_back(std::move(request));
}

bool LogComparisons::TryToAnswer(const Request& request) {
  std::vector<std::optional<LogIndex>> commits;  // of the groups that this node leads
  // Restored volumes bring back replicas that have moved away, and these may elect one of them. It must not vouch for the others.
  std::set<GroupId> moved;
  for (const internal::v1::CommittedEntry& entry : request.message.entries()) {
    const GroupId group{entry.group()};
    const raft::RaftCore* core = member_.host.Find(group);
    const bool leads = core != nullptr && core->leads_surely();
    // A deposed leader lacks entries too.
    if (leads && core->commit() < LogIndex{entry.index()} && !member_.host.LedSince(group, request.beat)) return false;
    if (leads && group != metadata::kMetadataGroup && metadata::IsGone(member_.image(), group, core->self())) moved.insert(group);
    commits.push_back(leads ? std::optional(core->commit()) : std::nullopt);
  }
  readers_.Post([this, request, commits, moved] {
    internal::v1::CompareLogsResponse response;
    for (const std::optional<LogIndex>& commit : commits) {
      const internal::v1::CommittedEntry& entry = request.message.entries(response.matches_size());
      const internal::v1::LogMatch match = commit ? FindCommittedEntry(store_, *commit, entry) : internal::v1::LOG_MATCH_UNSPECIFIED;
      const bool withheld = moved.contains(GroupId{entry.group()}) && match != internal::v1::LOG_MATCH_DIVERGED;
      response.add_matches(withheld ? internal::v1::LOG_MATCH_UNSPECIFIED : match);
    }
    member_.executor.Post([call = request.call, response] { call.RespondWith(response); });
  });
  return true;
}

}  // namespace flotilla::broker
