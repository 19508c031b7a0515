// The work of tiering that blocks on the disk or the object store. Each job has copies of all that it needs, and runs on any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "server/partition/transactions/transaction_index.h"
#include "storage/log/log_store.h"
#include "storage/tier/manifest.h"
#include "storage/tier/partition_objects.h"

namespace flotilla::partition {

// Uploads the oldest records of [from, end) as one object.
struct UploadJob {
  struct Outcome {
    std::optional<tier::Reference> reference = {};  // nothing: the range has only gaps
    uint64_t size_bytes = 0;
    bool reached_end = false;
  };

  const storage::LogReader* log = nullptr;
  GroupId group;
  tier::PartitionObjects objects;
  Offset from;
  Offset end;     // not above the last stable offset, so that every leader would upload the same records
  LogIndex last;  // the records are all before this entry
  AbortedTransactions aborted;
  uint64_t bytes_before = 0;
  size_t object_bytes = 0;
  size_t block_bytes = 0;
  tier::Footer footer;  // as for ObjectBuilder::Finish

  // The errors of the log and of the store.
  Result<Outcome> operator()() const;
};

// Which uploaded records may leave the local log. One of the conditions is enough.
struct EvictionRule {
  Offset end;
  int64_t appended_until_ms = kNoTimestamp;
  uint64_t bytes_end = 0;

  bool Evicts(const tier::Extent& extent) const {
    return extent.end <= end || extent.last_append_ms <= appended_until_ms || extent.bytes_end() <= bytes_end;
  }
};

// Verifies the whole content of the oldest local objects, as long as the rule evicts them.
struct EvictionJob {
  // The first object is missing or damaged. `change` removes it and all later ones from the manifest, so that they are uploaded again.
  struct Rewind {
    Status damage;
    tier::ManifestChange change;
  };
  struct Outcome {
    std::optional<tier::Boundary> verified_end = {};
    std::optional<tier::Extent> kept = {};  // the first object that the rule does not evict, or the damaged one
    std::optional<Rewind> rewind = {};
  };

  tier::PartitionObjects objects;
  tier::Manifest manifest;
  Offset local_start;
  EvictionRule rule;

  Result<Outcome> operator()() const;
};

// Finds append times and sizes for retention, between two offsets of which the first is evicted.
struct SurveyJob {
  struct Outcome {
    tier::Extent first_block;           // that has `first`
    std::vector<tier::Extent> samples;  // ascending by their ends, and denser near `first`
  };

  tier::PartitionObjects objects;
  tier::References references;
  Offset first;
  Offset end;

  Result<Outcome> operator()() const;
};

}  // namespace flotilla::partition
