// Whether one log contains what another one has committed, judged by the last committed entry.
//
// Raft identifies an entry by its index and term. After a majority has lost data, another entry can have the same two. The checksum
// tells them apart: it covers the payload, the offset, and the highest timestamp of all earlier records.
//
// The functions that take a log may read the disk.
#pragma once

#include <optional>

#include "flotilla/internal/v1/peer.pb.h"
#include "server/metadata/image.h"
#include "storage/log/log_store.h"

namespace flotilla::broker {

// The entry at `commit`, or without a checksum the last trimmed one if that is later. Nothing: the log has never had a committed entry.
Result<std::optional<internal::v1::CommittedEntry>> ReadCommittedEntry(const storage::LogReader& logs, GroupId group, LogIndex commit);

// `commit` is the commit index of `logs`. It is at least the entry's index, or was confirmed after the entry was read.
internal::v1::LogMatch FindCommittedEntry(const storage::LogReader& logs, LogIndex commit, const internal::v1::CommittedEntry& wanted);

// Whether users can still read the records that have left the group's log: it is a compacted or tiered topic of theirs.
bool KeepsTrimmedRecords(const metadata::Image& image, GroupId group);

}  // namespace flotilla::broker
