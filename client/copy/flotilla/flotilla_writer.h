// Appends chunks to the copies in a Flotilla cluster, on one ProduceStream to each leader. It never repeats an append: after a transient
// error it asks the engine for a resync.
#pragma once

#include <memory>

#include "client/copy/transfer.h"
#include "client/cpp/client.h"

namespace flotilla::copy {

// `client` outlives the result.
std::unique_ptr<Writer> NewFlotillaWriter(client::Client& client);

}  // namespace flotilla::copy
