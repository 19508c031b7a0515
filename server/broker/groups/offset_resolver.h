// Resolves a group's offsets for its members' calls: the start offset in a new partition, and the reset after an unsafe recovery.
// Executor only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "flotilla/v1/group.pb.h"
#include "server/broker/coordinators/coordinator_registry.h"
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

using PollNotices = google::protobuf::RepeatedPtrField<v1::PollNotice>;

// Adds a notice with its kind, topic and partition. The caller fills in the rest.
v1::PollNotice& AddNotice(const metadata::Image& image, v1::PollNoticeKind kind, const groups::PartitionId& partition,
                          PollNotices* notices);
// Adds the notice that a subscribed topic does not exist yet.
void AddMissing(const std::string& topic, PollNotices* notices);
void AddNothingAssigned(const std::string& holders, PollNotices* notices);

class OffsetResolver final : private ReadSink {
 public:
  OffsetResolver(const MemberContext& member, CoordinatorRegistry& coordinators) : member_(member), coordinators_(coordinators) {}

  struct Search {
    GroupId coordinator;
    std::string group;
    v1::StartPosition start;
    Caller caller;
    // Lookups in partitions without a leader fail at this time.
    raft::Tick deadline = 0;
  };
  // Looks up and commits the start offset of each partition that has no committed offset. Calls `then` when all lookups are done, or at
  // once if there are none.
  void Find(const Search& search, const std::vector<groups::HeldPartition>& partitions, std::function<void()> then);

  // Resets a committed offset that is beyond the end of the log that survived an unsafe recovery.
  void FollowRecoveries(const std::vector<groups::HeldPartition>& partitions, groups::Group* group, groups::Now now, PollNotices* notices);

 private:
  struct Finding {
    GroupId coordinator;
    std::string group;
    size_t open = 0;
    std::function<void()> then;
  };
  struct Lookup {
    std::shared_ptr<Finding> finding;
    groups::PartitionId partition;
  };
  void OnRead(uint64_t token, ReadAnswer answer) override;

  const MemberContext member_;
  CoordinatorRegistry& coordinators_;
  uint64_t next_token_ = 1;
  std::map<uint64_t, Lookup> lookups_;
};

}  // namespace flotilla::broker
