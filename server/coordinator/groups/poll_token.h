// What a token of GroupService.Poll says: which answer it stands for, and what is done when it comes back. Clients keep it as bytes.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "server/metadata/uuid.h"
#include "storage/base/ids.h"
#include "storage/base/status.h"

namespace flotilla::groups {

struct PartitionId {
  Uuid topic;
  uint32_t partition = 0;
  auto operator<=>(const PartitionId&) const = default;
};

// Of the last reset of a partition's place.
using Mark = uint64_t;

struct PollToken {
  struct Position {
    Offset next;
    Mark mark = 0;
    bool operator==(const Position&) const = default;
  };
  // One more than that of the call it answers; 0: the call before the first answer.
  uint64_t number = 0;
  // Tells two answers with one number apart.
  uint64_t stamp = 0;
  std::map<PartitionId, Position> offsets = {};
  // The member whose place the bearer takes.
  std::string claims = {};
  bool operator==(const PollToken&) const = default;
};

std::string Encode(const PollToken& token);
// The empty string is the token of a first call. INVALID_ARGUMENT (field `done`): not a token.
Result<PollToken> DecodePollToken(std::string_view bytes);

}  // namespace flotilla::groups
