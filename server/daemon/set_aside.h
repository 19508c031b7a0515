// Lets a node start as a new one without deleting anything: its files move to set-aside/N in the data directory. Other files stay where
// they are. The broker later deletes set-aside/N if the cluster has all of it (broker/cluster/set_aside_copies.h).
//
// A running node only leaves the file REMOVED and exits, because RocksDB still writes. Its next start moves the files, and deletes
// REMOVED last, so an interrupted move is completed.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "server/broker/set_aside_store.h"
#include "server/daemon/stopped_node.h"
#include "storage/base/status.h"

namespace flotilla {

Status MarkForSetAside(const std::string& directory);
// Does nothing without the mark. DIRECTORY_LOCKED: a node runs in it.
Status SetAsideIfMarked(const std::string& directory);

// `flotillad set-aside`, on a stopped node. Returns the exit code.
int SetAsideDirectory(const std::string& directory, const Talk& talk);

class SetAsideFolders final : public broker::SetAsideStore {
 public:
  explicit SetAsideFolders(std::string data_directory) : directory_(std::move(data_directory)) {}

  std::vector<std::string> List() override;
  Status Read(const std::string& path, const Visitor& visit) override;
  Status Delete(const std::string& path) override;

 private:
  const std::string directory_;
};

}  // namespace flotilla
