#include "tests/sim/broker/volume.h"

#include <glog/logging.h>

#include <memory>
#include <optional>
#include <span>
#include <utility>

#include "storage/memory/memory_store.h"

namespace flotilla::sim::broker {
namespace {

class CheckedWrites final : public storage::WriteSink {
 public:
  void OnWritten(std::span<const storage::WriteDone> done) override { CHECK(done.front().status.ok()) << done.front().status; }
};

storage::WriteTask TaskThatCreates(const storage::GroupImage& image) {
  storage::WriteTask task;
  task.group = image.state.group;
  task.create = image.state.identity;
  task.snapshot = image.state.snapshot;
  task.replace_log = true;
  task.hard_state = image.state.hard_state;
  task.entries.assign(image.entries.begin(), image.entries.end());
  for (const auto& [key, value] : image.rows) task.state.push_back({.kind = storage::StateWrite::Kind::kPut, .key = key, .value = value});
  for (const auto& [key, chunk] : image.chunks) task.chunks.push_back({.id = key.first, .number = key.second, .data = chunk.data});
  return task;
}

}  // namespace

void WriteDiskImage(const storage::DiskImage& image, storage::MemoryDisk& disk) {
  disk.Wipe();
  const std::unique_ptr<storage::MemoryStore> store = *storage::MemoryStore::Open(disk);
  CheckedWrites sink;
  for (const auto& [group, content] : image) {
    CHECK(store->Submit(TaskThatCreates(content), sink).ok());
    store->SyncOnce();
  }
  CHECK(disk.Image() == image);
}

void SetAsideDisks::Add(NodeData data) {
  const std::string path = "set-aside/" + data.uuid.ToString();
  CHECK(copies_.emplace(path, std::move(data)).second);
}

std::vector<std::string> SetAsideDisks::List() {
  std::vector<std::string> paths;
  paths.reserve(copies_.size());
  for (const auto& [path, copy] : copies_) paths.push_back(path);
  return paths;
}

Status SetAsideDisks::Read(const std::string& path, const Visitor& visit) {
  const NodeData& copy = copies_.at(path);
  storage::MemoryDisk disk;
  WriteDiskImage(copy.logs, disk);
  const std::unique_ptr<storage::MemoryStore> store = *storage::MemoryStore::Open(disk);
  const std::optional<Uuid> cluster = Uuid::FromBytes(copy.state.cluster_id());
  return visit(cluster ? cluster->ToString() : "", *store);
}

Status SetAsideDisks::Delete(const std::string& path) {
  copies_.erase(path);
  return {};
}

}  // namespace flotilla::sim::broker
