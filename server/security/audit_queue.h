// Buffers events for the audit log. No call blocks on that log: events that do not fit are counted and dropped. Any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <vector>

#include "flotilla/v1/security.pb.h"
#include "storage/base/clock.h"
#include "storage/base/mutex.h"
#include "storage/base/status.h"

namespace flotilla::security {

// The outcome of a call as an event records it: "OK", "PERMISSION_DENIED".
std::string OutcomeOf(const Status& status);

class AuditQueue {
 public:
  struct Totals {
    uint64_t refused = 0;
    uint64_t would_refuse = 0;
    uint64_t lost = 0;
  };

  // `clock` outlives this.
  explicit AuditQueue(const Clock& clock) : clock_(clock) {}

  // Sets the event's time and count. The first of identical denials is queued immediately; the rest of that minute are merged into one.
  void Add(v1::AuditEvent event);
  // Returns the oldest events, plus one that reports dropped events. `hurry` ends the current minute early.
  std::vector<v1::AuditEvent> Take(size_t count_max, bool hurry);
  Totals totals() const;

 private:
  // True: it is the first of its kind in this minute.
  bool CountRefusal(v1::AuditEvent* event) FLOTILLA_REQUIRES(mutex_);
  void Push(v1::AuditEvent event) FLOTILLA_REQUIRES(mutex_);

  const Clock& clock_;
  mutable Mutex mutex_;
  std::deque<v1::AuditEvent> events_ FLOTILLA_GUARDED_BY(mutex_);
  std::map<std::string, v1::AuditEvent> repeats_ FLOTILLA_GUARDED_BY(mutex_);  // keyed by the event's content
  MonotonicTime minute_ends_ FLOTILLA_GUARDED_BY(mutex_);
  int64_t lost_ FLOTILLA_GUARDED_BY(mutex_) = 0;  // dropped and not yet reported
  Totals totals_ FLOTILLA_GUARDED_BY(mutex_);
};

}  // namespace flotilla::security
