// The rows of a coordinator, with their indexes. No row depends on another one, so a trimmed log may replay them in any order.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "flotilla/internal/v1/path_state.pb.h"

namespace flotilla::locks {

using internal::v1::ClaimRow;
using internal::v1::KeyRow;
using internal::v1::PathChange;
using internal::v1::PathRow;
using internal::v1::ReceiptRow;
using internal::v1::SessionRow;

// A row never changes; the indexes, the log and the history share it.
template <typename Row>
using Shared = std::shared_ptr<const Row>;
template <typename Value>
using ByName = std::map<std::string, Value, std::less<>>;

// The holders and waiters of one lock, by queue position.
using Queue = std::map<int64_t, Shared<ClaimRow>>;

// The ephemeral keys and the claims that are deleted when a session ends.
struct SessionResources {
  std::set<std::string> keys;
  std::map<std::pair<std::string, std::string>, Shared<ClaimRow>> claims;  // by lock and claim
};

struct Rows {
  // Replaces the row of the same identity, or removes it.
  void Apply(const Shared<PathRow>& row);
  // Both are empty where there is none.
  const Queue& QueueOf(std::string_view lock) const;
  const SessionResources& ResourcesOf(std::string_view session) const;
  size_t size() const { return sessions.size() + claim_count + keys.size() + receipts.size(); }

  ByName<Shared<SessionRow>> sessions;
  std::set<std::pair<int64_t, std::string>> sessions_by_end;
  ByName<SessionResources> resources;
  ByName<Queue> locks;
  size_t claim_count = 0;
  ByName<Shared<KeyRow>> keys;
  size_t key_bytes = 0;
  ByName<Shared<ReceiptRow>> receipts;
  std::set<std::pair<int64_t, std::string>> receipts_by_age;
};

// Null: there is none.
template <typename Map, typename Key>
typename Map::mapped_type Find(const Map& rows, const Key& key) {
  const auto found = rows.find(key);
  return found == rows.end() ? nullptr : found->second;
}

// Returns the start of a page: the first name after `after` that may have `prefix`.
template <typename Value>
auto PageStart(const ByName<Value>& rows, const std::string& prefix, const std::string& after) {
  return after < prefix ? rows.lower_bound(prefix) : rows.upper_bound(after);
}

// The size of a key, as the limits count it.
inline size_t BytesOf(const v1::KeyValue& entry) { return entry.key().size() + entry.value().size(); }

}  // namespace flotilla::locks
