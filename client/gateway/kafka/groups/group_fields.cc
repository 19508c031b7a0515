#include "client/gateway/kafka/groups/group_fields.h"

#include <algorithm>
#include <cstddef>

#include "client/cpp/client.h"
#include "client/gateway/kafka/groups/group_limits.h"
#include "client/gateway/kafka/ids.h"
#include "storage/base/utf8.h"

namespace flotilla::gateway::kafka {
namespace {

bool IsIdCharacter(char c) { return c > ' ' && c <= '~'; }

bool IsIdOfAtMost(std::string_view id, size_t bytes_max) {
  return id.size() <= bytes_max && std::all_of(id.begin(), id.end(), IsIdCharacter);
}

}  // namespace

bool IsValidGroupId(std::string_view id) { return !id.empty() && id.size() <= kGroupIdBytesMax && IsUtf8(id); }

bool IsValidMemberId(std::string_view id) { return !id.empty() && IsIdOfAtMost(id, kMemberIdBytesMax); }

bool IsValidInstanceId(std::string_view id) { return IsIdOfAtMost(id, kInstanceIdBytesMax); }

std::string NewMemberId(std::string_view client_id) {
  const std::string suffix = "-" + FromKafkaUuid(ToKafkaUuid(client::NewRequestId()));
  std::string prefix(client_id.substr(0, kMemberIdBytesMax - suffix.size()));
  std::erase_if(prefix, [](char c) { return !IsIdCharacter(c); });
  return prefix + suffix;
}

std::string StoredClientId(std::string_view client_id) {
  std::string_view stored = client_id.substr(0, kClientIdBytesMax);
  while (!IsUtf8(stored)) stored.remove_suffix(1);
  return std::string(stored);
}

std::string ToKafkaClientHost(std::string_view address) {
  std::string_view host = address.substr(0, address.rfind(':'));
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  return "/" + std::string(host);
}

std::string_view ToKafkaGroupState(v1::GroupState state) {
  switch (state) {
    case v1::GROUP_STATE_EMPTY: return "Empty";
    case v1::GROUP_STATE_STABLE: return "Stable";
    case v1::GROUP_STATE_PREPARING_REBALANCE: return "PreparingRebalance";
    case v1::GROUP_STATE_COMPLETING_REBALANCE: return "CompletingRebalance";
    case v1::GROUP_STATE_RECONCILING: return "Reconciling";
    default: return "Unknown";
  }
}

}  // namespace flotilla::gateway::kafka
