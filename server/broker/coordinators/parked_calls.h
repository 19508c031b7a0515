// The calls that wait on a coordinator until their subject changes or their wait ends. A subject is a group, a lock or a transaction.
//
//   parked.Park(call, {.coordinator = id, .subject = group, .until = until}, Join{...});
//   for (const PendingCall each : parked.On(id, group)) MaybeRespond(each);
//
// The searches return copies, because handling one call may end others. Executor only.
#pragma once

#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "server/broker/routing/call.h"

namespace flotilla::broker {

struct Parking {
  GroupId coordinator;
  std::string subject;
  raft::Tick until = 0;  // only this may change
};

template <typename State>
class ParkedCalls {
 public:
  struct Entry : Parking, State {};

  // The call is not parked yet.
  Entry& Park(PendingCall call, Parking parking, State state) {
    by_subject_.emplace(parking.coordinator, parking.subject, call);
    return entries_.emplace(call, Entry{std::move(parking), std::move(state)}).first->second;
  }
  // Null: the call is not parked.
  Entry* Find(PendingCall call) {
    const auto found = entries_.find(call);
    return found == entries_.end() ? nullptr : &found->second;
  }
  // These two require a parked call.
  Entry& at(PendingCall call) { return entries_.at(call); }
  Entry Unpark(PendingCall call) {
    Entry entry = std::move(entries_.extract(call).mapped());
    by_subject_.erase({entry.coordinator, entry.subject, call});
    return entry;
  }
  // Ignores a call that is not parked.
  void Fail(PendingCall call, const Status& error) {
    if (!entries_.contains(call)) return;
    Unpark(call);
    call.Fail(error);
  }

  // All in the order of arrival.
  std::vector<PendingCall> On(GroupId coordinator, const std::string& subject) const {
    std::vector<PendingCall> calls;
    auto key = by_subject_.lower_bound({coordinator, subject, PendingCall()});
    for (; key != by_subject_.end() && std::get<0>(*key) == coordinator && std::get<1>(*key) == subject; ++key) {
      calls.push_back(std::get<2>(*key));
    }
    return calls;
  }
  template <typename Predicate>
  std::vector<PendingCall> Where(const Predicate& matches) const {
    std::vector<PendingCall> calls;
    for (const auto& [call, entry] : entries_) {
      if (matches(entry)) calls.push_back(call);
    }
    return calls;
  }
  std::vector<PendingCall> Of(GroupId coordinator) const {
    return Where([coordinator](const Parking& parking) { return parking.coordinator == coordinator; });
  }
  std::vector<PendingCall> Due(raft::Tick now) const {
    return Where([now](const Parking& parking) { return parking.until <= now; });
  }
  // The calls for which `authorize` returns an error. Each version of the metadata is checked once.
  template <typename Authorize>
  std::map<PendingCall, Status> NewlyDenied(LogIndex metadata_version, const Authorize& authorize) {
    std::map<PendingCall, Status> denied;
    if (std::exchange(authorized_at_, metadata_version) == metadata_version) return denied;
    for (const auto& [call, entry] : entries_) {
      if (Status status = authorize(entry); !status.ok()) denied.emplace(call, std::move(status));
    }
    return denied;
  }

  size_t size() const { return entries_.size(); }

 private:
  std::map<PendingCall, Entry> entries_;
  std::set<std::tuple<GroupId, std::string, PendingCall>> by_subject_;
  LogIndex authorized_at_;
};

}  // namespace flotilla::broker
