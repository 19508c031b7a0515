// What the runtime needs of its partition. Callbacks run on the runtime's executor, never before the call has returned. At most one Read or
// Append is in flight.
#pragma once

#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "flotilla/v1/records.pb.h"
#include "storage/base/ids.h"
#include "storage/base/status.h"

namespace flotilla::coordinator {

class Log {
 public:
  using Then = std::function<void(const Status&)>;
  struct Page {
    std::vector<std::pair<Offset, v1::Record>> records;
    Offset next;
    Offset high_watermark;
  };

  virtual ~Log() = default;

  // The term in which this node leads, as far as it knows. NO_LEADER, NOT_LEADER.
  virtual Result<Term> LeaderTerm() const = 0;
  // OK: a majority confirmed, after this call, that this node leads in `term`.
  virtual void ConfirmLeadership(Term term, Then then) = 0;

  // Reads some committed records, from the log start offset if `from` is absent.
  virtual void Read(std::optional<Offset> from, std::function<void(const Result<Page>&)> then) = 0;
  // Appends all records at `expected`, or none. `then` gets OK: committed; OUTCOME_UNKNOWN: perhaps; OFFSET_MISMATCH or another error: not
  // appended. If the batch is invalid, returns the error and never calls `then`.
  virtual Status Append(const v1::RecordSet& records, Offset expected, Then then) = 0;
  // Drops the callback of the Read or Append in flight. The append may still be committed.
  virtual void Cancel() = 0;

  virtual Offset start() const = 0;
  // Moves the log start offset. Does nothing while an earlier trim is in flight, and returns false then.
  virtual bool Trim(Offset start) = 0;

  virtual void Post(std::function<void()> task) = 0;
};

}  // namespace flotilla::coordinator
