// Is all well? From what is known to whom is asked: the metadata leader knows most. Pure.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "flotilla/v1/cluster.pb.h"
#include "flotilla/v1/transaction.pb.h"
#include "server/broker/calls/disk_forecast.h"
#include "server/broker/calls/group_descriptions.h"
#include "server/broker/disk/disk_fitness.h"
#include "server/broker/replicas/leader_table.h"
#include "server/metadata/image.h"
#include "server/metadata/metadata_controller.h"

namespace flotilla::broker {

struct HealthView {
  const metadata::Image& image;
  const LeaderTable& leaders;
  NodeId controller;
  // As reported; of this node alone when the metadata leader does not answer.
  std::map<NodeId, metadata::NodeReport> reports;
  // Of groups whose leaders answered.
  GroupDescriptions::Found groups;
  // Replicas of decommissioning nodes that have no place to go: "topic/partition: why".
  std::vector<std::string> obstacles = {};
  // Failed nodes that self-healing has not replaced yet.
  std::vector<metadata::PendingReplacement> replacements = {};
  // The metadata's voters, and why they cannot change now.
  std::vector<ReplicaId> voters = {};
  std::string voter_obstacle = {};
  // Disks that will be full soon.
  std::vector<DiskForecast> forecasts = {};
  // Unfinished transactions that are older than the cluster setting transaction_warn_ms, and the time to which their ages refer.
  std::vector<v1::TransactionDescription> old_transactions = {};
  int64_t now_ms = 0;
};

// A disk that will be full in some days is a warning, and the cluster is well all the same.
//
// What somebody wants to be so is told (a node that is drained or decommissioned: severity OK) and is no reason to be anything but
// well: who restarts node after node waits for OK in between.
v1::GetHealthResponse JudgeHealth(const HealthView& view);

// Whether the disk is fuller than the cluster's setting disk_warn_percent.
bool IsNearlyFull(const DiskSpace& space, const metadata::Image& image);

}  // namespace flotilla::broker
