#include "client/copy/tier/tier_verify.h"

#include <algorithm>

#include "client/copy/backup/object_store.h"
#include "client/copy/patterns.h"
#include "client/copy/tier/tier_source.h"

namespace flotilla::copy {
namespace {

Error VerifyPiece(const tier::PartitionObjects& objects, const LogPiece& piece, const BackupObserver& observer) {
  const flotilla::Result<tier::Footer> footer = objects.ReadFooter(piece.object.id, piece.object.size_bytes);
  if (!footer.ok()) return ErrorOfStore(footer.status());
  for (Offset offset = piece.first; offset < piece.end;) {
    if (Error error = observer.CheckInterrupt(); !error.ok()) return error;
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Chunk chunk, ReadPiece(objects, piece, *footer, offset));
    offset = Offset{static_cast<uint64_t>(chunk.end_offset)};
  }
  return {};
}

// Retention deletes objects while a running cluster's store is verified. It first writes down how far.
bool HasExpired(objects::Store& store, const StoredLog& log, const LogPiece& piece) {
  const auto listed = store.List(log.folder, objects::kAllObjects);
  return listed.ok() && std::ranges::any_of(*listed, [&](const objects::ObjectInfo& info) {
           return tier::ParseStartFileName(info.name.substr(log.folder.size())).value_or(Offset{}) >= piece.end;
         });
}

}  // namespace

Result<std::vector<std::string>> VerifyTier(objects::Store& store, const TierCatalog& catalog, const std::vector<std::string>& patterns,
                                            const BackupObserver& observer) {
  std::vector<std::pair<std::string, const StoredLog*>> logs;
  BackupProgress progress;
  for (const auto& [name, topic] : catalog.topics) {
    for (size_t i = 0; i < topic.partitions.size() && MatchesAny(patterns, name); ++i) {
      logs.emplace_back(name + "/" + std::to_string(i), &topic.partitions[i]);
      for (const LogPiece& piece : topic.partitions[i].pieces) progress.offsets_total += static_cast<int64_t>(piece.end - piece.first);
    }
  }
  std::vector<std::string> damage = catalog.Damage(patterns);
  for (const auto& [name, log] : logs) {
    for (const LogPiece& piece : log->pieces) {
      const Error error = VerifyPiece(tier::PartitionObjects(store, log->folder), piece, observer);
      if (!error.ok() && error.code() != client::ErrorCode::kDataLoss) return error;
      if (!error.ok() && !HasExpired(store, *log, piece)) damage.push_back(name + ": " + std::string(error.message()));
      progress.offsets_done += static_cast<int64_t>(piece.end - piece.first);
      progress.bytes += piece.object.size_bytes;
      observer.on_progress(progress);
    }
  }
  return damage;
}

}  // namespace flotilla::copy
