// After a rollback or an unsafe recovery, a partition uploads other records at the same offsets, and its folder has two histories. Readers
// of the store see the one with the later leader epochs. That need not be the cluster's: a restored cluster may elect in terms that it has
// forgotten, or below them. The times of objects do not tell either, so only the cluster can. One thread at a time.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "client/copy/source.h"
#include "storage/tier/partition_objects.h"
#include "storage/tier/stored_log.h"

namespace flotilla::copy {

// Not older than the call.
Result<PartitionOffsets> ReadOffsetsOf(Source& cluster, const ReadFrom& partition);

class Histories {
 public:
  // `store` outlives this.
  explicit Histories(objects::Store& store) : store_(store) {}

  // A message for people, if the log hides records that differ from its own. With `epoch_is_chosen`, only those of the same leader epoch
  // count. STORE_FAILED.
  Result<std::optional<std::string>> FindSecond(const tier::StoredLog& log, bool epoch_is_chosen);

  // The paths of the objects that end after `after`, and have other records than the cluster's partition. The store was listed before the
  // call. An object that cannot be compared is not among them. STORE_FAILED, and the errors of `cluster`.
  Result<std::vector<std::string>> FindAbandoned(const tier::StoredLog& log, Offset after, Source& cluster, const ReadFrom& partition,
                                                 const Clock& clock, Duration timeout);

 private:
  Result<bool> Differs(const tier::StoredLog& log, const tier::StoredObject& hidden, const tier::LogPiece& piece);

  objects::Store& store_;
  std::set<std::string> equal_;  // pairs of paths, so that a read replica does not download them for each listing
};

}  // namespace flotilla::copy
