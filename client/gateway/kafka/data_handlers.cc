// Metadata, producing, fetching and listing offsets.
#include "client/gateway/kafka/handlers.h"

namespace flotilla::gateway::kafka {

void RegisterDataHandlers(DispatchTable& /*table*/) {}

}  // namespace flotilla::gateway::kafka
