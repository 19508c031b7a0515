#include "tests/unit/client/fake_groups.h"

#include <algorithm>
#include <chrono>
#include <vector>

namespace flotilla::testing {
namespace {

v1::Error NoGroup(const std::string& group) {
  return MakeError(v1::ERROR_REASON_CONSUMER_GROUP_NOT_FOUND, 5, v1::RETRY_NEVER, "no group \"" + group + "\"");
}

}  // namespace

int64_t FakeGroups::Committed(const std::string& group, const std::string& topic, int32_t partition) const {
  const std::lock_guard lock(mutex_);
  const auto found = groups_.find(group);
  if (found == groups_.end()) return -1;
  const auto progress = found->second.partitions.find({topic, partition});
  return progress == found->second.partitions.end() ? -1 : progress->second.offset.value_or(-1);
}

size_t FakeGroups::members(const std::string& group) const {
  const std::lock_guard lock(mutex_);
  const auto found = groups_.find(group);
  return found == groups_.end() ? 0 : found->second.members.size();
}

int FakeGroups::waiting() const {
  const std::lock_guard lock(mutex_);
  return waiting_;
}

void FakeGroups::Reset(const std::string& group, const std::string& topic, int32_t partition, int64_t offset) {
  const std::lock_guard lock(mutex_);
  PartitionState& progress = groups_[group].partitions[{topic, partition}];
  progress.offset = offset;
  ++progress.epoch;
  changed_.notify_all();
}

void FakeGroups::EndSessions(const std::string& group, int32_t lost_deliveries) {
  const std::lock_guard lock(mutex_);
  groups_[group].members.clear();
  for (auto& [id, progress] : groups_[group].partitions) {
    if (!progress.holder.empty()) progress.lost_deliveries = lost_deliveries;
    progress.holder.clear();
  }
  changed_.notify_all();
}

void FakeGroups::RefuseJoins(const v1::Error& error) {
  const std::lock_guard lock(mutex_);
  refusal_ = error;
  changed_.notify_all();
}

void FakeGroups::Withhold(int32_t count) {
  const std::lock_guard lock(mutex_);
  withheld_ = count;
  changed_.notify_all();
}

void FakeGroups::BeforeCommit(std::function<void()> hook) {
  const std::lock_guard lock(mutex_);
  before_commit_ = std::move(hook);
}

void FakeGroups::Stop() {
  const std::lock_guard lock(mutex_);
  stopping_ = true;
  changed_.notify_all();
}

std::string FakeGroups::WantedHolder(const Group& group, const PartitionId& partition) {
  std::vector<std::string> candidates;
  for (const auto& [name, member] : group.members) {
    if (member.topics.contains(partition.first)) candidates.push_back(name);
  }
  return candidates.empty() ? "" : candidates[static_cast<size_t>(partition.second) % candidates.size()];
}

bool FakeGroups::Answer(Group& group, const std::string& member, const v1::JoinGroupRequest& request, v1::JoinGroupResponse* response) {
  std::map<PartitionId, int64_t> held;
  for (const v1::HeldPartition& one : request.held()) held[{one.topic().name(), one.partition()}] = one.epoch();
  std::set<PartitionId> told;
  std::set<PartitionId> revoked;
  bool news = false;
  response->Clear();
  for (auto& [id, progress] : group.partitions) {
    const std::string wanted = WantedHolder(group, id);
    if (progress.holder.empty() && wanted == member) {
      progress.holder = member;
      ++progress.epoch;
    }
    if (progress.holder != member) continue;
    told.insert(id);
    if (wanted != member) revoked.insert(id);
    const auto known = held.find(id);
    news |= known == held.end() || known->second != progress.epoch;
    v1::AssignedPartition& assigned = *response->add_partitions();
    assigned.mutable_topic()->set_name(id.first);
    assigned.mutable_topic()->set_topic_id("id-of-" + id.first);
    assigned.set_partition(id.second);
    assigned.set_epoch(progress.epoch);
    assigned.set_offset(progress.offset.value_or(0));
    assigned.set_revoked(wanted != member);
    assigned.set_lost_deliveries(progress.lost_deliveries);
  }
  Member& state = group.members[member];
  news |= told.size() != held.size() || revoked != state.told_revoked;
  state.told = told;
  state.told_revoked = revoked;
  return news;
}

grpc::Status FakeGroups::JoinGroup(grpc::ServerContext* context, const v1::JoinGroupRequest* request, v1::JoinGroupResponse* response) {
  std::unique_lock lock(mutex_);
  Group& group = groups_[request->group()];
  const std::string& name = request->member();
  const auto refuse = [&](const v1::Error& error) {
    context->AddTrailingMetadata("flotilla-error-bin", error.SerializeAsString());
    return grpc::Status(static_cast<grpc::StatusCode>(error.code()), error.message());
  };
  Member& member = group.members[name];
  for (const std::string& topic : request->topics()) {
    member.topics.insert(topic);
    for (int32_t number = 0; number < log_->PartitionCount(topic); ++number) group.partitions.try_emplace({topic, number});
  }
  std::set<PartitionId> held;
  for (const v1::HeldPartition& one : request->held()) held.emplace(one.topic().name(), one.partition());
  for (auto& [id, progress] : group.partitions) {
    if (progress.holder == name && member.told.contains(id) && !held.contains(id)) progress.holder.clear();
  }
  changed_.notify_all();
  const auto until = std::chrono::steady_clock::now() + std::chrono::milliseconds(request->max_wait_ms());
  ++waiting_;
  while (!refusal_ && !stopping_ && !context->IsCancelled()) {
    if (!group.members.contains(name)) {  // its session ended
      response->Clear();
      break;
    }
    if (Answer(group, name, *request, response)) break;
    if (std::exchange(group.members[name].told_withheld, withheld_) != withheld_) break;
    if (std::chrono::steady_clock::now() >= until) break;
    changed_.wait_for(lock, std::chrono::milliseconds(10));
  }
  --waiting_;
  response->set_withheld_partition_count(withheld_);
  return refusal_ ? refuse(*refusal_) : grpc::Status();
}

grpc::Status FakeGroups::CommitOffsets(grpc::ServerContext* context, const v1::CommitOffsetsRequest* request, v1::CommitOffsetsResponse*) {
  std::unique_lock lock(mutex_);
  const std::function<void()> hook = before_commit_;
  lock.unlock();
  hook();
  lock.lock();
  Group& group = groups_[request->group()];
  for (const v1::GroupOffset& offset : request->offsets()) {
    const PartitionState& progress = group.partitions[{offset.topic().name(), offset.partition()}];
    const bool own = request->member().empty() || (progress.holder == request->member() && progress.epoch == offset.epoch());
    if (own) continue;
    v1::Error error = MakeError(v1::ERROR_REASON_FENCED, 9, v1::RETRY_NEVER, "not yours");
    (*error.mutable_metadata())["topic"] = offset.topic().name();
    (*error.mutable_metadata())["partition"] = std::to_string(offset.partition());
    context->AddTrailingMetadata("flotilla-error-bin", error.SerializeAsString());
    return {grpc::StatusCode::FAILED_PRECONDITION, "not yours"};
  }
  for (const v1::GroupOffset& offset : request->offsets()) {
    PartitionState& progress = group.partitions[{offset.topic().name(), offset.partition()}];
    progress.offset = std::max(progress.offset.value_or(0), offset.offset());
    progress.lost_deliveries = 0;
  }
  return {};
}

grpc::Status FakeGroups::LeaveGroup(grpc::ServerContext*, const v1::LeaveGroupRequest* request, v1::LeaveGroupResponse*) {
  const std::lock_guard lock(mutex_);
  Group& group = groups_[request->group()];
  group.members.erase(request->member());
  for (auto& [id, progress] : group.partitions) {
    if (progress.holder == request->member()) progress.holder.clear();
  }
  changed_.notify_all();
  return {};
}

grpc::Status FakeGroups::GetGroup(grpc::ServerContext* context, const v1::GetGroupRequest* request, v1::GetGroupResponse* response) {
  const std::lock_guard lock(mutex_);
  const auto found = groups_.find(request->group());
  if (found == groups_.end()) {
    context->AddTrailingMetadata("flotilla-error-bin", NoGroup(request->group()).SerializeAsString());
    return {grpc::StatusCode::NOT_FOUND, "no such group"};
  }
  response->set_group(request->group());
  for (const auto& [name, member] : found->second.members) response->add_members()->set_member(name);
  for (const auto& [id, progress] : found->second.partitions) {
    v1::GroupPartition& row = *response->add_partitions();
    row.mutable_topic()->set_name(id.first);
    row.set_partition(id.second);
    if (progress.offset) row.set_offset(*progress.offset);
  }
  return {};
}

grpc::Status FakeGroups::ResetOffsets(grpc::ServerContext*, const v1::ResetOffsetsRequest* request, v1::ResetOffsetsResponse* response) {
  const std::lock_guard lock(mutex_);
  for (const int32_t number : request->partitions()) {
    PartitionState& progress = groups_[request->group()].partitions[{request->topic().name(), number}];
    v1::OffsetChange& change = *response->add_changes();
    *change.mutable_topic() = request->topic();
    change.set_partition(number);
    if (progress.offset) change.set_old_offset(*progress.offset);
    change.set_new_offset(request->position().offset());
    if (request->validate_only()) continue;
    progress.offset = request->position().offset();
    ++progress.epoch;
  }
  changed_.notify_all();
  return {};
}

}  // namespace flotilla::testing
