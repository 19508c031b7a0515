#include "client/copy/backup/checkpoints.h"

#include <ranges>
#include <string>
#include <vector>

#include "client/copy/backup/backup_plan.h"

namespace flotilla::copy {
namespace {

constexpr std::string_view kCheckpointFolder = "checkpoints/";

std::vector<std::string> ListCheckpoints(ObjectStore& store) {
  std::vector<std::string> ids;
  const Result<std::vector<ObjectInfo>> listed = store.List(std::string(kCheckpointFolder));
  for (size_t i = 0; listed.ok() && i < listed->size(); ++i) {
    const std::string id = (*listed)[i].name.substr(kCheckpointFolder.size());
    if (IsBackupId(id)) ids.push_back(id);
  }
  return ids;
}

}  // namespace

Error WriteCheckpoint(ObjectStore& store, Manifest manifest) {
  DropUnusedBlocks(&manifest);
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Bytes content, EncodeManifest(manifest));
  if (!DecodeManifest(manifest.id(), content).ok()) return {};
  return store.Put(std::string(kCheckpointFolder) + manifest.id(), content);
}

std::optional<Manifest> ReadCheckpoint(ObjectStore& store, const Manifest& next) {
  const std::vector<std::string> ids = ListCheckpoints(store);
  for (const std::string& id : std::views::reverse(ids)) {
    const Result<Bytes> content = store.Get(std::string(kCheckpointFolder) + id, kManifestBytesMax);
    const Result<Manifest> checkpoint = content.ok() ? DecodeManifest(id, *content) : content.error();
    if (checkpoint.ok() && checkpoint->cluster_id() == next.cluster_id() && checkpoint->sequence() == next.sequence()) return *checkpoint;
  }
  return std::nullopt;
}

void DeleteCheckpoints(ObjectStore& store) {
  for (const std::string& id : ListCheckpoints(store)) {
    if (!store.Delete(std::string(kCheckpointFolder) + id).ok()) return;
  }
}

}  // namespace flotilla::copy
