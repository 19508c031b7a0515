// The token of GroupService.Poll. It identifies a response, and holds the offsets that the next call commits. It is opaque to clients.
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

// Identifies the last reset of a partition's committed offset.
using Mark = uint64_t;

struct PollToken {
  struct Position {
    Offset next;
    Mark mark = 0;
    // In a transactional token: the committed offset at which the response started.
    Offset first = {};
    bool operator==(const Position&) const = default;
  };
  // One more than the number of the request's token. 0: the member has had no response yet.
  uint64_t number = 0;
  // Distinguishes two responses with the same number.
  uint64_t stamp = 0;
  std::map<PartitionId, Position> offsets = {};
  // Static membership: the member that the token's bearer replaces.
  std::string claims = {};
  // Only Group::CommitToken commits the offsets.
  bool transactional = false;
  bool operator==(const PollToken&) const = default;
};

std::string Encode(const PollToken& token);
// The empty string is the token of a first call. INVALID_ARGUMENT (field `done`): not a token.
Result<PollToken> DecodePollToken(std::string_view bytes);

}  // namespace flotilla::groups
