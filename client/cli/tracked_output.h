// The output of `consume --group`, which knows the records that its reader has taken: only those may be committed. A record counts as
// read when its last byte has left the pipe, or, if the output is no pipe, when it is written.
//
//   format.Print(output.text(), ...);
//   output.EndRecord(partition, offset + 1);
//   while (!output.Write(timeout)) Commit(output.TakeOffsets());
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <ostream>
#include <sstream>
#include <string>

#include "storage/base/clock.h"

namespace flotilla::cli {

class TrackedOutput {
 public:
  // `pipe` is the descriptor behind `out`, or -1 if that is no pipe. `out` outlives this, and nobody else writes to it.
  TrackedOutput(std::ostream& out, int pipe) : out_(out), pipe_(pipe) {}

  // Takes the text of the next record.
  std::ostream& text() { return text_; }
  void EndRecord(int32_t partition, int64_t next_offset);
  // Advances the partition to this offset without a record: the records before it were compacted or trimmed.
  void Skip(int32_t partition, int64_t next_offset);

  // Writes until all is written (true), `out` has failed, or a full pipe has been waited for for about `timeout`.
  bool Write(Duration timeout);
  // Drops the records of which nothing is written yet. No record is added afterwards.
  void DropUnwritten();
  // Writes the rest, however long the reader takes.
  void Flush();

  // By partition, the offset behind the last record that was read since the last call.
  std::map<int32_t, int64_t> TakeOffsets();
  // The partition is no longer ours: TakeOffsets returns nothing for the records of it that were added so far.
  void Forget(int32_t partition);

  // These are as of the last TakeOffsets.
  uint64_t bytes_read() const { return read_; }
  uint64_t records_read() const { return records_read_; }
  // Of one partition, or of all.
  uint64_t UnreadRecords(std::optional<int32_t> partition = {}) const;

 private:
  struct Mark {
    uint64_t end = 0;  // bytes of output up to here
    int32_t partition = 0;
    std::optional<int64_t> next_offset;  // absent: forgotten
    bool is_record = true;
  };
  std::deque<Mark>::iterator FirstMarkAfter(uint64_t position);
  bool WriteUpTo(uint64_t position);

  std::ostream& out_;
  const int pipe_;
  std::ostringstream text_;  // the output from `text_start_` on
  uint64_t text_start_ = 0;
  uint64_t limit_ = 0;  // of what is to be written
  uint64_t written_ = 0;
  uint64_t read_ = 0;
  uint64_t records_read_ = 0;
  uint64_t records_read_end_ = 0;  // where the last of them ends
  std::deque<Mark> marks_;         // not read yet
};

}  // namespace flotilla::cli
