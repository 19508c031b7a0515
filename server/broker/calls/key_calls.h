// ConsumeService.Lookup and Scan: reading compacted topics by key.
//
// The leader of a key's partition knows the key's newest record (partition/key_reads.h). The node that the client called queries the
// leaders, itself included, and merges their responses. A part is forwarded to another node as the same call, with the keys of one
// partition or with a page token that names the partition.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "flotilla/v1/consume.pb.h"
#include "server/broker/calls/scan_records.h"
#include "server/broker/service/member_context.h"
#include "server/partition/keys/key_reads.h"

namespace flotilla::partition {
class ScanPrefetchPool;
}  // namespace flotilla::partition

namespace flotilla::broker {

class KeyCalls final : public CallService, public ReplicaListener, private partition::KeySink, private LeaderWaitSink {
 public:
  KeyCalls(const MemberContext& member, LeaderWaits& waits);
  ~KeyCalls() override;

  void Tick() override;
  void OnReplicaOpened(GroupId /*group*/, partition::Partition& /*partition*/) override {}
  void OnReplicaClosing(GroupId group) override;
  // Parts of calls that wait for an answer.
  size_t size() const { return parts_.size(); }

 private:
  // The response of one partition.
  struct Answer {
    Status status;
    std::vector<std::optional<v1::StoredRecord>> records;  // of a lookup
    std::optional<std::string> upto;
    ScanRecords scanned = {};
  };
  struct Part {
    PendingCall call;
    uint32_t partition = 0;
    GroupId group;
    std::vector<int> keys;   // of a lookup: indexes into the request's keys
    bool here = false;       // asked on this node
    uint64_t wait = 0;       // for a leader
    bool held_back = false;  // the leader is alive, and has waited for a transaction once
  };
  struct Call {
    Caller caller;
    raft::Tick deadline = raft::kNever;
    Uuid topic;
    bool one_partition = false;              // on behalf of another node: served here or refused
    std::optional<uint32_t> partition = {};  // the only one to read; nothing: each key's own
    std::optional<v1::LookupRequest> lookup = {};
    std::optional<v1::ScanRequest> scan = {};
    size_t count = 0;                       // of a scan
    size_t part_count = 0;                  // of a scan: the keys that each partition is asked for; 0 until BeginScan
    std::optional<std::string> after = {};  // of a scan
    uint32_t next_partition = 0;            // of a scan: [next_partition, end_partition) have no part yet
    uint32_t end_partition = 0;
    size_t open = 0;
    bool transactional = false;  // the topic accepts transactions
    std::map<uint32_t, Answer> answers = {};
    std::vector<std::optional<v1::LookupResult>> results = {};
  };

  void Lookup(PendingCall pending, const v1::LookupRequest& request);
  void Scan(PendingCall pending, const v1::ScanRequest& request);
  Result<Call> NewCall(PendingCall pending, const v1::TopicRef& ref, std::optional<int32_t> partition);
  void AddPart(PendingCall pending, uint32_t partition, std::vector<int> keys);
  void BeginScan(PendingCall pending);

  void Ask(uint64_t token);
  void AskHere(uint64_t token, partition::Partition& partition);
  void AskThere(uint64_t token, const metadata::Node& node);
  void OnAnswer(uint64_t token, Answer answer);
  // Whether the part should be forwarded again, because its leader stopped waiting for a transaction long before the call's deadline.
  bool WaitsOn(const Part& part, const Status& status) const;
  void OnKeys(uint64_t token, partition::KeyAnswer answer) override;
  void OnLeaderAwaited(uint64_t token) override;
  void End(PendingCall pending);
  void EndLookup(PendingCall pending, Call call);
  void EndScan(PendingCall pending, Call call);
  void AnswerCounted(PendingCall pending, const Call& call, std::string response);

  const MemberContext member_;
  LeaderWaits& waits_;
  const std::unique_ptr<partition::ScanPrefetchPool> prefetch_;
  uint64_t next_token_ = 1;
  std::map<PendingCall, Call> calls_;
  std::map<uint64_t, Part> parts_;  // by token
};

}  // namespace flotilla::broker
