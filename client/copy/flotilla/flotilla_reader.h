// Reads the partitions of a Flotilla cluster.
//
// Records arrive on subscriptions to the leaders, so a long round trip does not limit the rate. A subscription does not report offsets that
// it skips until a record follows, and one missing topic fails all of it. So idle and failed cursors are also probed with a Fetch.
//
// Any new call may reach a source that has lost records meanwhile. So a cursor with a DivergenceCheck takes records only from
// subscriptions, each of which starts at the last record that it has read.
#pragma once

#include <memory>

#include "client/copy/transfer.h"
#include "client/cpp/client.h"

namespace flotilla::copy {

// `client` outlives the result.
std::unique_ptr<Reader> NewFlotillaReader(client::Client& client);

}  // namespace flotilla::copy
