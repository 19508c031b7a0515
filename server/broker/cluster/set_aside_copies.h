// Deletes the data that this node has set aside, once the cluster is shown to have all of it. Until then, health names it.
//
// A copy is deleted as a whole, and only if each of its logs is contained in the log of that group's leader, or has expired there. Any
// other copy stays until an operator deletes it. Executor only.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "server/broker/cluster/log_comparisons.h"
#include "server/broker/set_aside_store.h"

namespace flotilla::broker {

class SetAsideCopies final : public CallService {
 public:
  // `store` may be null. It and the references outlive this.
  SetAsideCopies(const MemberContext& member, LogComparisons& comparisons, SetAsideStore* store, raft::BlockingExecutor& readers)
      : member_(member), comparisons_(comparisons), store_(store), readers_(readers) {}

  void Tick() override;
  // One for each copy: "DATA_SET_ASIDE: ...".
  std::vector<std::string> Warnings() const;

 private:
  struct Log {
    std::string name;  // "orders/3 (group 12)"
    internal::v1::CommittedEntry last;
    Offset first;
  };
  using LogNames = std::map<GroupId, std::string>;
  struct Copy {
    Status obstacle;    // it cannot be read or deleted, or is another cluster's
    LogNames pending;   // are being compared
    LogNames unique;    // have entries that the cluster lacks
    LogNames unproven;  // cannot be compared
    LogNames expired;   // the cluster has deleted the records of a group with this id
  };

  static Status ReadLogs(const storage::LogReader& logs, std::vector<Log>* out);
  // On a reader thread.
  void Read(const std::string& path, const std::string& own_cluster_id);

  void OnListed(const std::vector<std::string>& paths);
  void OnRead(const std::string& path, const Status& status, const std::vector<Log>& logs);
  void OnCompared(const std::string& path, GroupId group, const Status& contained);
  void DeleteIfRedundant(const std::string& path);
  void OnDeleted(const std::string& path, const Status& status);

  const MemberContext member_;
  LogComparisons& comparisons_;
  SetAsideStore* const store_;
  raft::BlockingExecutor& readers_;
  std::map<std::string, Copy> copies_;  // by path
  raft::Tick list_at_ = 0;
};

}  // namespace flotilla::broker
