// What a broker is given.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "raft/core/raft_core.h"
#include "server/broker/access/access_options.h"
#include "server/broker/client_api.h"
#include "server/broker/cluster/membership_calls.h"
#include "server/broker/disk/disk_fitness.h"
#include "server/broker/node_file.h"
#include "server/broker/set_aside_store.h"
#include "server/coordinator/locks/limits.h"
#include "server/metadata/image.h"
#include "server/metadata/metadata_machine.h"
#include "server/partition/config.h"
#include "server/tier/options.h"
#include "storage/base/clock.h"
#include "storage/log/log_store.h"

namespace flotilla::broker {

struct BrokerOptions {
  // Its UUID is the one written with the data.
  metadata::NodeDescription description;
  std::string cluster_name;
  // Peer addresses of nodes to begin with; its own may be among them.
  std::vector<std::string> seeds;
  // Begins a cluster of its own when it is in none.
  bool bootstrap_single = false;
  // Whether BrokerState::catch_up_obstacle is kept, which costs a ReadIndex for each replica after the start.
  bool tracks_catch_up = false;
  Duration tick = std::chrono::milliseconds(50);
  // Template of all groups, in ticks.
  raft::CoreOptions core;
  // A follower that needs entries holds back the cut of a log for so many.
  uint64_t keep_entries_for_followers = raft::HostOptions{}.keep_entries_for_followers;
  // Of the metadata's log, between two snapshots.
  size_t metadata_snapshot_bytes = metadata::kSnapshotAfterBytes;
  partition::PartitionOptions partition;
  tier::Options tier;
  StreamOptions streams;
  coordinator::Slack lock_log = locks::limits::kLogSlack;
  AccessOptions access;
  // Connections of clients that the node has room for, to tell them.
  size_t connections_max = 0;
  // What people should know of this node now: "INSECURE: ...".
  std::function<std::vector<std::string>()> warnings = [] { return std::vector<std::string>(); };
  // When its disk is too sick or too full to lead with.
  DiskFitnessOptions disk;
  std::function<DiskSpace()> disk_space = [] { return DiskSpace{}; };
  // Draws a number that nobody can guess. Empty: from the seed, for simulations.
  std::function<uint64_t()> secret_number = {};
};

// References outlive the broker, but for the store: it goes first, when executor and readers have stopped.
struct BrokerSurroundings {
  raft::Executor& executor;
  raft::BlockingExecutor& readers;
  storage::LogStore& store;
  NodeFile& file;
  PeerNetwork& network;
  const Clock& clock;
  // Derives keys from passwords, and verifies providers' tokens. Null: `readers` does.
  raft::Executor* passwords = nullptr;
  // Waits for identity providers. Null: `readers` does.
  raft::Executor* providers = nullptr;
  // Null: this node has no object store. Its threads stop before the executor.
  const tier::Surroundings* tier = nullptr;
  // Null: this node never sets data aside.
  SetAsideStore* set_aside = nullptr;
};

}  // namespace flotilla::broker
