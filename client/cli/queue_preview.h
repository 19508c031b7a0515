// Which unfinished jobs of work queues a deletion of records would lose.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "client/cli/session.h"
#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/queue.pb.h"

namespace flotilla::cli {

struct RecordDeletion {
  std::string topic;
  // The first offset of a partition that stays. Not set: the topic is deleted.
  std::function<int64_t(const v1::PartitionDetails&)> first_retained = {};
  // A new retention, which also deletes the records of jobs that are delayed for longer.
  std::optional<int64_t> retention_ms = {};
};

// One sentence for each queue and topic that loses jobs, of the queues that the user may describe, or one that says why they were not
// checked.
std::vector<std::string> PreviewLostJobs(Session& session, const std::vector<RecordDeletion>& deletions);

}  // namespace flotilla::cli
