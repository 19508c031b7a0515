// What happens to rows of logs whenever RocksDB writes a table: trimmed entries are left out, and a flush makes pointers of marked rows.
//
// A trim writes no range deletion. That would share a table with the newest entries, which then overlaps every other table of the log:
// freeing the oldest entries would mean writing all living ones again, and a full disk has no room for that.
#pragma once

#include <rocksdb/options.h>

#include <map>

#include "storage/base/ids.h"
#include "storage/base/mutex.h"
#include "storage/rocks/batch_places.h"
#include "storage/rocks/kept_files.h"

namespace flotilla::storage {

// Up to which index the rows of each group may go. Any thread.
//
// A flush or compaction takes a copy after it has chosen its input. So rows that are written after Forget are never judged by an older Set.
class TrimmedRows {
 public:
  // After the trim is synced and published.
  void Set(GroupId group, LogIndex upto) FLOTILLA_EXCLUDES(mutex_);
  // Before a batch is written that uses the group's indexes again.
  void Forget(GroupId group) FLOTILLA_EXCLUDES(mutex_);
  std::map<GroupId, LogIndex> Copy() const FLOTILLA_EXCLUDES(mutex_);

 private:
  mutable Mutex mutex_;
  std::map<GroupId, LogIndex> upto_ FLOTILLA_GUARDED_BY(mutex_);
};

// For a family of logs. `trimmed`, `places` and `kept` outlive the database.
void FilterLogRows(const TrimmedRows& trimmed, const BatchPlaces& places, KeptFiles& kept, rocksdb::ColumnFamilyOptions* family);

}  // namespace flotilla::storage
