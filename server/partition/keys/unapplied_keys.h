// The keys of records that a leader has proposed and not yet applied. Decisions that depend on a key's newest record must include them.
// Nothing is tracked when they are proposed: the log's tail is read on demand, each entry once.
//
//   if (!unapplied.Read(context)) return ...;              // a part of it is not in memory: try again shortly
//   const KeyPosition* newest = unapplied.Find("user-7");     // null: use the applied state
#pragma once

#include <string>
#include <string_view>
#include <unordered_map>

#include "server/partition/context.h"
#include "server/partition/keys/key_index.h"

namespace flotilla::partition {

class UnappliedKeys {
 public:
  // Also false at a transactional batch, whose outcome is unknown.
  bool Read(const Context& context);
  const KeyPosition* Find(std::string_view key) const;

 private:
  static constexpr size_t kPruneKeysMin = 1024;

  Term term_;
  LogIndex read_;  // the last entry that was read
  std::unordered_map<std::string, KeyPosition> keys_;
  size_t prune_at_ = kPruneKeysMin;
};

}  // namespace flotilla::partition
