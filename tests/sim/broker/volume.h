// The content of a machine's data directory as a value, which an operator can copy, detach and attach.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "flotilla/internal/v1/node_state.pb.h"
#include "server/broker/set_aside_store.h"
#include "server/metadata/uuid.h"
#include "storage/memory/memory_disk.h"

namespace flotilla::sim::broker {

struct NodeData {
  Uuid uuid;
  internal::v1::NodeState state = {};
  storage::DiskImage logs = {};
};

class SetAsideDisks final : public flotilla::broker::SetAsideStore {
 public:
  void Add(NodeData data);
  const std::map<std::string, NodeData>& copies() const { return copies_; }

  std::vector<std::string> List() override;
  Status Read(const std::string& path, const Visitor& visit) override;
  Status Delete(const std::string& path) override;

 private:
  std::map<std::string, NodeData> copies_;  // by path
};

struct Volume {
  NodeData node;
  SetAsideDisks set_aside = {};
  bool marked = false;  // the next start sets `node` aside
};

// Replaces the content of a disk that is not in use.
void WriteDiskImage(const storage::DiskImage& image, storage::MemoryDisk& disk);

}  // namespace flotilla::sim::broker
