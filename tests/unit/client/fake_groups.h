// Consumer groups of a broker in memory: members share partitions by turns, one holder at a time, with epochs. Sessions end only when a
// test says so.
#pragma once

#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "flotilla/v1/group.grpc.pb.h"
#include "tests/unit/client/fake_broker.h"

namespace flotilla::testing {

class FakeGroups final : public v1::GroupService::Service {
 public:
  using PartitionId = std::pair<std::string, int32_t>;

  explicit FakeGroups(std::shared_ptr<FakeLog> log) : log_(std::move(log)) {}

  // -1: the group has no committed offset there.
  int64_t Committed(const std::string& group, const std::string& topic, int32_t partition) const;
  size_t members(const std::string& group) const;
  // JoinGroup calls that wait.
  int waiting() const;
  // As an operator does it with --force.
  void Reset(const std::string& group, const std::string& topic, int32_t partition, int64_t offset);
  // All sessions end. `lost_deliveries`: of the next record of each partition that they had.
  void EndSessions(const std::string& group, int32_t lost_deliveries);
  // JoinGroup answers this from here on, also to those that wait.
  void RefuseJoins(const v1::Error& error);
  // JoinGroup reports this many withheld partitions from here on, without waiting.
  void Withhold(int32_t count);
  // Runs at the start of each CommitOffsets, without the lock.
  void BeforeCommit(std::function<void()> hook);
  void Stop();

  grpc::Status JoinGroup(grpc::ServerContext* context, const v1::JoinGroupRequest* request, v1::JoinGroupResponse* response) override;
  grpc::Status CommitOffsets(grpc::ServerContext* context, const v1::CommitOffsetsRequest* request,
                             v1::CommitOffsetsResponse* response) override;
  grpc::Status LeaveGroup(grpc::ServerContext* context, const v1::LeaveGroupRequest* request, v1::LeaveGroupResponse* response) override;
  grpc::Status GetGroup(grpc::ServerContext* context, const v1::GetGroupRequest* request, v1::GetGroupResponse* response) override;
  grpc::Status ResetOffsets(grpc::ServerContext* context, const v1::ResetOffsetsRequest* request,
                            v1::ResetOffsetsResponse* response) override;

 private:
  struct PartitionState {
    std::string holder;
    int64_t epoch = 0;
    std::optional<int64_t> offset;
    int32_t lost_deliveries = 0;
  };
  struct Member {
    std::set<PartitionId> told;
    std::set<PartitionId> told_revoked;
    int32_t told_withheld = 0;
    std::set<std::string> topics;
  };
  struct Group {
    std::map<std::string, Member> members;
    std::map<PartitionId, PartitionState> partitions;
  };
  // Who is to have the partition. Empty: nobody.
  static std::string WantedHolder(const Group& group, const PartitionId& partition);
  // What the member has by now. False: nothing that it does not know.
  static bool Answer(Group& group, const std::string& member, const v1::JoinGroupRequest& request, v1::JoinGroupResponse* response);

  const std::shared_ptr<FakeLog> log_;
  mutable std::mutex mutex_;  // guards all below
  std::condition_variable changed_;
  std::map<std::string, Group> groups_;
  std::optional<v1::Error> refusal_;
  std::function<void()> before_commit_ = [] {};
  int32_t withheld_ = 0;
  int waiting_ = 0;
  bool stopping_ = false;
};

}  // namespace flotilla::testing
