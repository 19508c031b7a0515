#include "server/partition/record_finder.h"

#include <algorithm>

#include "server/partition/record_set.h"

namespace flotilla::partition {

std::optional<RecordFinder::Found> RecordFinder::Find(Offset offset) {
  const auto run =
      std::partition_point(runs_.begin(), runs_.end(), [offset](const CompactedRun& each) { return each.end_offset() <= offset; });
  if (run == runs_.end() || offset < run->base_offset) return std::nullopt;
  const auto index = static_cast<size_t>(run - runs_.begin());
  const auto number = static_cast<uint32_t>(offset - run->base_offset);
  if (index != run_ || number < number_) {
    run_ = index;
    number_ = 0;
    position_ = 0;
  }
  const std::string_view set = run->records.view();
  position_ += FindRecord(set.substr(position_), number - number_);
  number_ = number;
  RecordWalk walk(set.substr(position_));
  return Found{.record = walk.Next() ? walk.record().bytes : std::string_view(), .append_timestamp_ms = run->header.append_timestamp_ms};
}

size_t RecordFinder::bytes() const {
  size_t bytes = 0;
  for (const CompactedRun& run : runs_) bytes += run.records.size();
  return bytes;
}

}  // namespace flotilla::partition
