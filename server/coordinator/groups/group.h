// One consumer group: who is in it, who has which partition, and how far they are.
//
//   group.Follow(shapes, now);                        // topics as they are, before each call of a member
//   Result<PollGrant> turn = group.Poll(call, now);    // what the member may read, and the token that its answer gets
//   ... read from each turn->partitions[i].next on; add the places to turn->token ...
//   group.HandOut(call.member, token, now);
//   GroupChange change = group.TakeChange();          // what has to be durable before anybody is told
//
// Members that read by themselves have Join instead: it says what they have, and they say what they let go of.
//
// Decides, and remembers what it decided as rows (group_state.proto). What only calls need (numbers of answers, when a member was heard of)
// is in memory: a new coordinator gives everybody a whole session. README.md has the rules of Poll, each with what goes wrong without it.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "flotilla/internal/v1/group_state.pb.h"
#include "server/coordinator/groups/poll_token.h"
#include "server/errors/refusal.h"
#include "storage/base/clock.h"
#include "storage/base/random.h"

namespace flotilla::groups {

struct Now {
  MonotonicTime monotonic;
  int64_t wall_ms = 0;
  // Whether assignments get epochs: not while a node may lead that would lose them.
  bool epochs = true;
};

// A topic as it is at the moment.
struct TopicShape {
  Uuid id;
  uint32_t partitions = 0;
  bool operator==(const TopicShape&) const = default;
};
using TopicShapes = std::map<std::string, TopicShape, std::less<>>;

// What a group may ask about the cluster. Unlike a change of topics, a change of these moves no partition.
struct ClusterView {
  uint32_t feature_level = 0;
  // The rack of the partition's preferred leader; empty: none.
  std::function<std::string(const PartitionId&)> rack_of = {};
};

// Whether a member that asked for `wanted`, a name or a beginning of names followed by '*', means the topic.
bool MatchesTopic(std::string_view wanted, std::string_view topic);
// Whether any of them does.
bool SubscribesTo(const google::protobuf::RepeatedPtrField<std::string>& wanted, std::string_view topic);

// Names an assignment of a partition: larger with each new holder and with each reset. 0: there was none yet.
using Epoch = uint64_t;

// Who calls, and what it asks for.
struct MemberCall {
  std::string member;
  std::string instance = {};
  std::string address = {};
  std::vector<std::string> topics = {};
  Duration session = {};
  std::string rack = {};
  std::string principal = {};
};

struct PollCall {
  MemberCall from;
  PollToken done = {};
  // A record to go past, if it is the next one.
  struct Skip {
    PartitionId partition;
    Offset offset;
  };
  std::optional<Skip> skip = {};
};

struct JoinCall {
  MemberCall from;
  // What it reads, by the epochs that it was told. It has let go of everything else.
  std::map<PartitionId, Epoch> reads = {};
};

// How far a member that reads by itself has dealt with a partition.
struct OffsetCommit {
  Offset next;
  Epoch epoch = 0;
};

// A partition that the member has.
struct HeldPartition {
  PartitionId id;
  // Nothing: the group has no place there yet. It begins where the member says, or, if the partition came `later` than the group asked
  // for its topic first, at the beginning.
  std::optional<Offset> next;
  bool later = false;
  Mark mark = 0;
  uint64_t recovery = 0;
  // Its next record comes alone: members went away with it in hand, so many as is known.
  bool suspected_poison = false;
  uint32_t lost_deliveries = 0;
  Epoch epoch = 0;
  // Another member is to have it.
  bool revoked = false;
};

struct PollGrant {
  // Of the answer; its places are up to what is read.
  PollToken token;
  std::vector<HeldPartition> partitions;  // by id
  // Another member has the caller's instance: it takes that one's place when it comes with this token.
  std::string taken_by;
};

class Group {
 public:
  struct Member {
    internal::v1::MemberRow row;
    MonotonicTime last_heartbeat;
    // The user of its last Poll or JoinGroup at this coordinator. Empty: not known.
    std::string principal;
    // What it has in hand: one past the last record, by partition; since when, by the wall clock.
    std::map<PartitionId, Offset> uncommitted;
    int64_t busy_since_ms = 0;
    // Of one that reads by itself: the partitions of which it was last told that others are to have them.
    std::set<PartitionId> notified_revoked;
  };
  struct Partition {
    std::string holder;
    std::string target;  // who should have it
    std::optional<Offset> next;
    int64_t committed_at_ms = 0;
    Mark mark = 0;
    uint64_t recovery = 0;
    Offset poison_suspected_until;
    uint32_t lost_deliveries = 0;
    Epoch epoch = 0;
    int64_t read_since_ms = 0;  // in a topic that keeps keys; 0: not told yet
    // The size of the next record, if a member could not receive it, and when that was.
    size_t not_receivable_bytes = 0;
    MonotonicTime not_receivable_at;
  };

  Group(std::string name, Random random) : name_(std::move(name)), random_(random) {}

  // --- calls of members
  void SetClusterView(ClusterView cluster) { cluster_ = std::move(cluster); }
  // Takes up topics that came, and partitions that were added. LIMIT_EXCEEDED: more partitions than a group may have; nothing changed.
  Status Follow(const TopicShapes& shapes, Now now);
  // MEMBER_REPLACED, LIMIT_EXCEEDED.
  Result<PollGrant> Poll(const PollCall& call, Now now);
  // The token is on its way to the member, with records up to its places.
  void MarkDelivered(const std::string& member, const PollToken& token, Now now);
  // What it does not read any more goes to others, and it gets what is free. MEMBER_REPLACED, LIMIT_EXCEEDED.
  Status Join(const JoinCall& call, Now now);
  // Gives the member what is free by now and meant for it.
  void Grant(const std::string& member, Now now);
  // What the member has, by id.
  std::vector<HeldPartition> HeldBy(const std::string& member) const;
  void NoteRevocationsSent(const std::string& member, std::set<PartitionId> partitions);
  // MEMBER_REPLACED: it left, or another one took its place.
  Status CheckNotDeparted(const std::string& member) const;
  // The member should call again rather than wait: it has to let go of a partition, or can have another one.
  bool NeedsRebalance(const std::string& member) const;
  // CONSUMER_GROUP_NOT_FOUND: no such member (any more); MEMBER_REPLACED.
  Status Heartbeat(const std::string& member, Now now);
  void Leave(const std::string& member, const PollToken& done, Now now);

  // --- places
  // The first of these that the member does not have, or not by this epoch; null: it has them all.
  const PartitionId* FirstFenced(const std::string& member, const std::map<PartitionId, OffsetCommit>& offsets) const;
  // Of a member that has them all. Forward only, so that a late call does no harm.
  void Commit(const std::map<PartitionId, OffsetCommit>& offsets, Now now);
  // Where the group begins in a partition; nothing when it has a place already.
  void Begin(const PartitionId& id, Offset offset, Now now);
  // Goes on there, forward only; tokens stay good.
  void AdvanceTo(const PartitionId& id, Offset offset, Now now);
  // Goes on there, and tokens from before commit nothing. The partition need not be known.
  void ResetTo(const PartitionId& id, Offset offset, Now now);
  // The place takes account of this unsafe recovery of the partition.
  void AcceptRecovery(const PartitionId& id, uint64_t recovery);
  // Since when the group reads the partition, by its log's time; 0: it begins anew.
  void NoteReadSince(const PartitionId& id, int64_t since_ms);
  // The topic is gone.
  void ForgetTopic(const Uuid& topic);
  // Forgets the places in these partitions of a topic that no member asks for.
  void DeleteOffsets(std::string_view topic, const std::vector<PartitionId>& ids, Now now);
  // The next record of the partition has so many bytes, which is too much for its member.
  void NoteNotReceivable(const PartitionId& id, size_t bytes, Now now);

  // --- time
  // Ends sessions that have run out.
  void Expire(Now now);
  // Nobody was in it and nothing was committed for so long that it is forgotten.
  bool IsExpired(int64_t wall_ms) const;

  // --- views
  const std::string& name() const { return name_; }
  const std::map<std::string, Member>& members() const { return members_; }
  const std::map<PartitionId, Partition>& partitions() const { return partitions_; }
  // When partitions were last given to others, and why.
  const internal::v1::GroupRow& row() const { return row_; }
  // All that members asked for.
  std::set<std::string> Subscriptions() const;
  // A member that asks for the topic; null: none.
  const Member* SubscriberOf(std::string_view topic) const;
  // How many partitions are on their way to another member.
  size_t PartitionsRebalancing() const;

  // --- rows
  bool changed() const;
  // What changed since the last time, or all of it; nothing has changed then.
  internal::v1::GroupChange TakeChange(bool everything);
  // A change of another life of this group, as it was taken. CORRUPT_MESSAGE.
  Status Apply(const internal::v1::GroupChange& change);
  // The coordinator is a new one: everybody has a whole session.
  void BeginSessions(Now now);

 private:
  // The last answer to a member.
  struct Answered {
    uint64_t number = 0;         // of its token
    uint64_t called_number = 0;  // of the token in the call
    uint64_t called_stamp = 0;
    MonotonicTime at;
  };
  struct DepartedMember {
    std::string replaced_by;
    int64_t until_ms = 0;
  };

  Status Replaced(const std::string& member, const std::string& by) const;
  const Member* HolderOf(const std::string& instance, const std::string& but) const;
  // LIMIT_EXCEEDED: the group could not be written with this member, or with what it asks for.
  Status CheckLimits(const MemberCall& call) const;
  void Admit(const MemberCall& call, Now now);
  void Update(Member* member, const MemberCall& call, bool self_fetching, Now now);
  // `by`: takes its place, and its partitions.
  void Remove(const std::string& member, const std::string& by, const std::string& why, Now now);
  void Commit(const PollToken& done, Now now);
  void Give(const PartitionId& id, Partition* partition, const std::string& holder, Now now);
  static void RaiseEpoch(Partition* partition, Now now);
  void Move(const PartitionId& id, Partition* partition, Offset next, Now now);
  // Who should have what; nothing changes hands here. An empty `why` carries on with the change of before.
  void Rebalance(const std::string& why, Now now);
  // Notes when the last partition of a change has arrived.
  void NoteRebalanceDone(Now now);

  const std::string name_;
  Random random_;
  internal::v1::GroupRow row_;
  std::map<std::string, Member> members_;
  std::map<PartitionId, Partition> partitions_;
  std::map<std::string, DepartedMember> departed_;
  std::map<Uuid, uint32_t> partitions_at_first_;
  TopicShapes shapes_;
  ClusterView cluster_;
  // Members came or went, and their partitions have not all arrived. Only then do partitions move for the sake of racks.
  bool membership_changed_ = false;
  std::map<std::string, Answered> answered_;

  // Rows that are to be written.
  bool row_changed_ = false;
  std::set<std::string> changed_members_;
  std::set<PartitionId> changed_partitions_;
  std::set<std::string> changed_departed_;
  std::set<Uuid> changed_topics_;
};

}  // namespace flotilla::groups
