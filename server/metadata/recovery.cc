#include "server/metadata/recovery.h"

#include <algorithm>
#include <string>

#include "server/errors/refusal.h"
#include "storage/base/advice.h"

namespace flotilla::metadata {
namespace {

constexpr char kRecoveredAtKey[] = "metadata_recovered_at_ms";

// Empty: there was none.
std::string LastRecoveryTime(const Image& image) {
  int64_t at_ms = 0;
  image.recoveries.ForEach([&at_ms](NodeId /*node*/, const MetadataRecovery& recovery) { at_ms = std::max(at_ms, recovery.at_ms); });
  return at_ms == 0 ? "" : std::to_string(at_ms);
}

}  // namespace

std::optional<Record> PlanRecovery(const Image& image, ReplicaId self, int64_t now_ms) {
  if (!image.cluster || self.incarnation == 0) return std::nullopt;
  const MetadataRecovery* known = image.recoveries.Find(self.node);
  if (known != nullptr && known->incarnation >= self.incarnation) return std::nullopt;
  Record out;
  record::MetadataRecovered& record = *out.mutable_metadata_recovered();
  record.set_node_id(self.node.value());
  record.set_incarnation(self.incarnation);
  record.set_next_node_id(image.next_node.value() + kNodesLeftOut);
  record.set_next_group_id(image.next_group.value() + kGroupsLeftOut);
  record.set_next_producer_id(image.next_producer + kProducersLeftOut);
  record.set_at_ms(now_ms);
  return out;
}

Status WithLastRecovery(const Status& removed, const Image& image) {
  const std::string at_ms = LastRecoveryTime(image);
  return at_ms.empty() ? removed : removed.With(kRecoveredAtKey, at_ms);
}

Status DistrustRemovalAfterRecovery(const Status& status, const Image* own) {
  const std::optional<std::string> at_ms = status.Detail(kRecoveredAtKey);
  if (!at_ms || (own != nullptr && LastRecoveryTime(*own) == *at_ms)) return status;
  return Refuse(Refusal::kNodeMismatch,
                std::string("the metadata was recovered without this node, which is not a member any more; ") + kRejoinAdvice);
}

}  // namespace flotilla::metadata
