// Where the time of appends goes, in buckets: counted where it passes, read at a scrape. Executor only.
#pragma once

#include "storage/base/duration_histogram.h"

namespace flotilla::broker {

template <typename Histogram>
struct StageTimesOf {
  // How long work waits for the executor: sampled, a few times a second.
  Histogram queue;
  // From the proposal on this node until a majority has it on disk and it is applied here.
  Histogram replicate;
  // From handing an append to another node until its answer.
  Histogram forward;
};
using StageTimes = StageTimesOf<DurationCounts>;

}  // namespace flotilla::broker
