// Makes copies writable. Every step can be repeated, so a second run finishes an interrupted one.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "client/copy/mirror/mirror.h"

namespace flotilla::copy {

// Shows what is about to happen. An error ends the command before anything is changed.
using Confirmation = std::function<Error(const std::string& consequence)>;

struct TransactionWait {
  // How long open transactions get to end by themselves.
  Duration wait{};
  // Afterwards they are aborted. Otherwise: OPEN_TRANSACTIONS, naming them.
  bool abort = false;
  // For their markers.
  Duration timeout{};
};

// Makes the topics read-only, and ends their transactions. `topics` gets their new state. Returns their final end offsets.
Result<std::vector<ByPartition>> FreezeTopics(Site& site, std::vector<v1::Topic>& topics, const TransactionWait& options,
                                              const MirrorHost& host);

struct PromoteOptions {
  std::vector<std::string> topics;
  std::vector<std::string> groups;  // and queues
  TransactionWait transactions;
  Confirmation confirm;
  Mirror::Observer observe;
  bool dry_run = false;  // returns no topic, after the checks and the confirmation
};

// A planned failover: stops writes at the source, and copies the last records, committed offsets and states of queues.
// Returns the promoted topics.
Result<std::vector<CopyStatus>> PromoteWithSource(const Link& link, const PromoteOptions& options);
// An unplanned failover. What the source is known to have beyond the copies is stored as holes.
Result<std::vector<CopyStatus>> PromoteWithoutSource(Site& site, const PromoteOptions& options, const MirrorHost& host);

}  // namespace flotilla::copy
