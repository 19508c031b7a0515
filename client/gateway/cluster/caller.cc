#include "client/gateway/cluster/caller.h"

#include <algorithm>

#include "client/cpp/client.h"

namespace flotilla::gateway {

client::Metadata Caller::ToMetadata() const {
  client::Metadata metadata = client::RackMetadata(rack);
  if (crosses_racks) metadata.emplace_back("flotilla-crosses-racks", "1");
  if (!address.empty()) metadata.emplace_back("flotilla-for-address", address);
  if (!user.empty()) metadata.emplace_back("flotilla-for-user", user);
  if (!credential_id.empty()) metadata.emplace_back("flotilla-for-credential", credential_id);
  if (!registry_change.empty()) metadata.emplace_back("flotilla-registry-change", registry_change);
  return metadata;
}

void Caller::Note(const client::Error& error) {
  if (!user.empty() && error.code() == client::ErrorCode::kUnauthenticated) rejection = error;
  if (error.reason() == "QUOTA_EXCEEDED") throttle_time = std::max<Duration>(throttle_time, error.retry_after());
}

}  // namespace flotilla::gateway
