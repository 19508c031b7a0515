#include "server/broker/locks/local_copies.h"

#include <algorithm>
#include <utility>

#include "flotilla/v1/records.pb.h"
#include "server/partition/batch.h"

namespace flotilla::broker {
namespace {

// A copy is dropped after this long, so that an unused one takes no memory.
constexpr Duration kCopyTtl = std::chrono::minutes(5);

Status Replay(const std::vector<storage::Entry>& entries, locks::Store* store) {
  for (const storage::Entry& entry : entries) {
    if (entry.header.record_count == 0) continue;
    FLOTILLA_RETURN_IF_ERROR(partition::DecodeBatchHeader(entry.payload.view()).status());
    const Bytes records = partition::RecordsOf(entry.payload);
    v1::RecordSet set;
    if (!set.ParseFromArray(records.view().data(), static_cast<int>(records.size()))) {
      return Status(Reason::kDataLoss, "records of a coordinator do not decode");
    }
    for (const v1::Record& record : set.records()) {
      if (coordinator::TagOf(record) == store->tag()) FLOTILLA_RETURN_IF_ERROR(store->Replay(record, {.offset = entry.header.base_offset}));
    }
  }
  return {};
}

}  // namespace

void LocalCopies::WithCopy(GroupId group, Then then) {
  const partition::Partition* replica = member_.replicas.Find(group);
  const raft::RaftCore* core = member_.host.Find(group);
  if (replica == nullptr || core == nullptr || !replica->fault().ok()) return then(nullptr);
  Copy& copy = copies_[group];
  copy.waiting.push_back(std::move(then));
  if (copy.waiting.size() > 1) return;
  if (copy.drop_at == 0) copy.drop_at = member_.time.In(kCopyTtl);
  copy.goal = std::min(replica->status().applied, core->log().stable());
  ReadOn(group);
}

void LocalCopies::ReadOn(GroupId group) {
  Copy& copy = copies_.at(group);
  if (copy.next <= copy.goal) return readers_.Post([this, group, next = copy.next, goal = copy.goal] { ReadOnReader(group, next, goal); });
  for (const Then& then : std::exchange(copy.waiting, {})) then(copy.store.whole() ? &copy.store : nullptr);
}

void LocalCopies::ReadOnReader(GroupId group, LogIndex next, LogIndex goal) {
  const Result<storage::LogBounds> bounds = log_.Bounds(group);
  const LogIndex first = bounds.ok() ? std::max(next, bounds->first_index()) : next;
  member_.executor.Post([this, group, entries = log_.Read(group, first, std::max(first, goal + 1), {})] { OnRead(group, entries); });
}

void LocalCopies::OnRead(GroupId group, const Result<std::vector<storage::Entry>>& entries) {
  Copy& copy = copies_.at(group);
  const bool read = entries.ok() && !entries->empty();
  // The log was trimmed beyond the end of the copy.
  if (read && entries->front().index() != copy.next) copy.store = Copy().store;
  if (read && Replay(*entries, &copy.store).ok()) {
    copy.next = entries->back().index() + 1;
    return ReadOn(group);
  }
  const std::vector<Then> waiting = std::move(copy.waiting);
  copies_.erase(group);
  for (const Then& then : waiting) then(nullptr);
}

void LocalCopies::Tick() {
  std::erase_if(copies_, [this](const auto& entry) {
    const bool outdated = entry.second.drop_at <= member_.time.now() || member_.replicas.Find(entry.first) == nullptr;
    return outdated && entry.second.waiting.empty();
  });
}

}  // namespace flotilla::broker
