#include "server/partition/transactions/transaction_marker.h"

#include <string>
#include <utility>

#include "server/partition/limits.h"
#include "storage/base/coding.h"

namespace flotilla::partition {
namespace {

// The first byte of a control entry. The lower numbers belong to compaction.
constexpr char kMarkersTag = 4;

Status CorruptMarkers(std::string_view what) {
  return Status(Reason::kCorruptMessage, "transaction markers: " + std::string(what) + "; the format is unknown");
}

}  // namespace

Status CheckMarkers(std::span<const TransactionMarker> markers) {
  if (markers.empty() || markers.size() > limits::kMarkersPerEntryMax) {
    return Status(Reason::kInvalidArgument, std::to_string(markers.size()) + " transaction markers; an entry takes 1 to " +
                                                std::to_string(limits::kMarkersPerEntryMax));
  }
  for (const TransactionMarker& marker : markers) {
    if (marker.id == TransactionId{}) return Status(Reason::kInvalidArgument, "a transaction marker has no transaction id");
    if (marker.outcome != TransactionOutcome::kCommitted && marker.outcome != TransactionOutcome::kAborted) {
      return Status(Reason::kInvalidArgument, "a transaction marker has the outcome " + std::to_string(static_cast<int>(marker.outcome)));
    }
  }
  return {};
}

bool IsMarkerEntry(std::string_view payload) { return payload.starts_with(kMarkersTag); }

Bytes EncodeMarkers(std::span<const TransactionMarker> markers) {
  std::string out(1, kMarkersTag);
  for (const TransactionMarker& marker : markers) {
    AppendLittle<uint64_t>(marker.id.value(), &out);
    AppendLittle<uint8_t>(static_cast<uint8_t>(marker.outcome), &out);
  }
  return Bytes(std::move(out));
}

Result<std::vector<TransactionMarker>> DecodeMarkers(std::string_view payload) {
  if (!IsMarkerEntry(payload)) return CorruptMarkers("another kind of entry");
  std::vector<TransactionMarker> markers;
  ByteReader in(payload.substr(1));
  while (!in.AtEnd()) {
    const TransactionId id{in.Little<uint64_t>()};
    markers.push_back({.id = id, .outcome = static_cast<TransactionOutcome>(in.Little<uint8_t>())});
  }
  if (!in.ok()) return CorruptMarkers(std::to_string(payload.size()) + " bytes");
  if (const Status valid = CheckMarkers(markers); !valid.ok()) return CorruptMarkers(valid.message());
  return markers;
}

}  // namespace flotilla::partition
