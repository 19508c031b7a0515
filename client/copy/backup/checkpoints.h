// The progress of unfinished backups. The next backup continues a checkpoint as it continues a backup, and so reuses its files.
#pragma once

#include <optional>

#include "client/copy/backup/format.h"
#include "client/copy/backup/object_store.h"

namespace flotilla::copy {

// All its files are stored. An inconsistent manifest is not written, which keeps the previous checkpoint.
Error WriteCheckpoint(ObjectStore& store, Manifest manifest);
// The newest readable checkpoint with the cluster and the sequence number of `next`, which no finished backup has yet.
std::optional<Manifest> ReadCheckpoint(ObjectStore& store, const Manifest& next);
// A checkpoint that stays is only ignored.
void DeleteCheckpoints(ObjectStore& store);

}  // namespace flotilla::copy
