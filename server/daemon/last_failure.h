// Records why the node last stopped with a fatal error. The process exits before its metrics are scraped, so it writes the reason to its
// data directory and reports it after the next start.
//
//   FailureNote note(config.node.data_dir);     // after the directory is locked
//   ... note.last() ...                         // the failure of an earlier run
//   note.Write(status, clock.WallMillis());     // just before the process exits
//
//   file FAILURE = reason " " milliseconds-since-1970 "\n" text "\n", and blanks up to 4096 bytes
//
// The file is preallocated, so that the note can be written when the disk is full.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "storage/base/status.h"
#include "storage/rocks/posix_file.h"

namespace flotilla {

struct Failure {
  std::string reason;  // "STORAGE_FAILED"
  int64_t time_ms = 0;
  std::string text;
};

class FailureNote {
 public:
  // A missing or unwritable file is not an error.
  explicit FailureNote(const std::string& directory);

  const std::optional<Failure>& last() const { return last_; }
  // Waits for a second at most: the disk may be what failed.
  void Write(const Status& why, int64_t now_ms);

 private:
  storage::FileHandle file_;
  std::optional<Failure> last_;
};

}  // namespace flotilla
