// The payload of the kControl entry that ends transactions in a partition. It takes no offset. Grammar: README.md.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "server/transaction_types.h"
#include "storage/base/bytes.h"
#include "storage/base/status.h"

namespace flotilla::partition {

// INVALID_ARGUMENT: no marker, more than limits::kMarkersPerEntryMax, transaction id 0, or an unknown outcome.
Status CheckMarkers(std::span<const TransactionMarker> markers);

bool IsMarkerEntry(std::string_view payload);
Bytes EncodeMarkers(std::span<const TransactionMarker> markers);
// CORRUPT_MESSAGE.
Result<std::vector<TransactionMarker>> DecodeMarkers(std::string_view payload);

}  // namespace flotilla::partition
