// Asks a group's leader whether its log contains what a copy on this node has committed, and answers that question for other nodes.
//
//   comparisons.CompareReplica(group, [](const Status& contained) { ... });
//
// Raft guarantees the answer yes. It is no only after a majority has lost data, for example when volumes were restored from snapshots.
// The copy may then be the last one. Executor only.
#pragma once

#include <functional>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "flotilla/internal/v1/peer.pb.h"
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

class LogComparisons final : public CallService, private ReadSink {
 public:
  // Called once, in a later task, however long a leader takes to appear.
  //   OK                   the leader has the entry
  //   raft::IsDivergence   it has another one, or none
  //   OFFSET_OUT_OF_RANGE  the group's records up to there have expired, or its topic was deleted
  //   TRIMMED              compaction has removed the records that would tell, or they cannot be read
  using Done = std::function<void(const Status&)>;

  // References outlive this.
  LogComparisons(const MemberContext& member, const storage::LogReader& store, raft::BlockingExecutor& readers);
  ~LogComparisons() override;

  // `first` is where the copy starts. In a tiered topic the cluster's records from there on are read too, because an object may be damaged.
  void Compare(const internal::v1::CommittedEntry& entry, Done done, std::optional<Offset> first = std::nullopt);
  // Compares the stored replica, up to what it has applied by now, or its stored commit index. Any other error: the replica cannot be read.
  void CompareReplica(GroupId group, Done done);
  void Tick() override;

 private:
  struct Question {
    internal::v1::CommittedEntry entry;
    Done done;
    std::optional<Offset> unread = {};
    raft::Tick ask_at = 0;
    size_t attempts = 0;
  };
  // The leader's log starts after the entry, but compacted and tiered records keep their leader epochs. A binary search looks for a
  // record below the entry's end offset whose epoch is later than the entry's term.
  struct Search {
    Question question;
    Offset low;  // it is in [low, high), if there is one
    Offset high;
    Offset probe;
    bool reads_all = false;  // the entry is confirmed, and `probe` goes through the copy's offsets
    uint64_t ticket = 0;
  };
  // Another node's request. It waits until this node has confirmed that it leads the groups that seem to lack an entry.
  struct Request {
    PendingCall call;
    internal::v1::CompareLogsRequest message;
    uint64_t beat = 0;
  };

  NodeId GuessLeader(const Question& question) const;
  void AskLeaders();
  void OnAnswer(NodeId leader, std::vector<Question> asked, const Result<std::string>& answer);
  void AskAgainLater(Question question);
  void OnTrimmed(Question question);
  void OnContained(Question question);
  void Probe(Search search);
  void OnRecordsRead(Question question, const ReadAnswer& answer);
  void OnRead(uint64_t token, ReadAnswer answer) override;

  void Serve(PendingCall call, const internal::v1::CompareLogsRequest& message);
  // False: a leadership is not confirmed yet.
  bool TryToAnswer(const Request& request);

  const MemberContext member_;
  const storage::LogReader& store_;
  raft::BlockingExecutor& readers_;
  std::vector<Question> questions_;      // not in flight
  std::set<NodeId> asked_;               // each has one request in flight
  std::map<uint64_t, Search> searches_;  // by the token of their fetch
  uint64_t last_token_ = 0;
  std::list<Request> requests_;
};

}  // namespace flotilla::broker
