// One run: a cluster of real brokers is founded and hurt for a while, then healed, and then everything must succeed within a bound.
//
//   SeedReport result = RunSeed(17, {.mode = Trace::Mode::kHashOnly});
//   if (!result.failure.empty()) std::cerr << result.failure;
#pragma once

#include <cstdint>
#include <ostream>

#include "tests/sim/campaign.h"

namespace flotilla::sim::broker {

struct RunOptions {
  Trace::Mode mode = Trace::Mode::kHashOnly;
  std::ostream* out = nullptr;  // of the trace; its last lines go there too when the run fails
  Excerpt excerpt = {};         // what of the run is run
};

SeedReport RunSeed(uint64_t seed, const RunOptions& options);

// The run under way, for a handler of fatal signals: its trace so far. Nothing when there is none.
void PrintRunUnderWay(std::ostream& out);

}  // namespace flotilla::sim::broker
