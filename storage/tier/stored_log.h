// A partition's log as a listing of its objects shows it, without the manifest. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <tuple>
#include <vector>

#include "storage/tier/format.h"

namespace flotilla::tier {

struct StoredObject {
  ObjectId id;
  uint64_t size_bytes = 0;
  int64_t modified_time_ms = 0;

  // Higher for later records. Of two uploads of the same records the later one wins, because it may replace a damaged object.
  auto rank() const { return std::tuple(id.term, id.end, modified_time_ms, id.random); }
};

// The offsets [first, end) of a log, and the object that they are read from.
struct LogPiece {
  Offset first;
  Offset end;
  StoredObject object;
};

struct StoredLog {
  std::string folder;
  Offset start;
  Offset end;
  std::vector<LogPiece> pieces = {};      // ascending
  std::vector<OffsetRange> lost = {};     // between `start` and `end`, and in no piece
  std::vector<StoredObject> unused = {};  // trimmed, or uploaded again
};

// At each offset it takes the object of the highest term, and never one of a lower term than before. So it does not mix the histories
// before and after an unsafe recovery.
StoredLog AssembleLog(std::vector<StoredObject> objects, Offset log_start);

}  // namespace flotilla::tier
