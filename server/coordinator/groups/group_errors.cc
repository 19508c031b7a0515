#include "server/coordinator/groups/group_errors.h"

namespace flotilla::groups {

Status TooMany(const std::string& what, size_t value, size_t limit) {
  return Status(Reason::kLimitExceeded, std::to_string(value) + " " + what + "; the limit is " + std::to_string(limit))
      .With("limit", limit)
      .With("value", value);
}

Status UnknownMember(const std::string& group, const std::string& member) {
  return Refuse(Refusal::kUnknownMember, "group " + Quoted(group) + " has no member " + Quoted(member) +
                                             "; its session may have timed out; join again as a new member")
      .With("consumer_group", group)
      .With("member", member);
}

Status RebalanceInProgress(const std::string& group) {
  return Refuse(Refusal::kRebalanceInProgress, "group " + Quoted(group) + " is rebalancing; join it again").With("consumer_group", group);
}

Status InconsistentProtocol(const std::string& group, const std::string& problem) {
  return Refuse(Refusal::kInconsistentGroupProtocol, "group " + Quoted(group) + " " + problem).With("consumer_group", group);
}

}  // namespace flotilla::groups
