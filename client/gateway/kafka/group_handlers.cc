// Consumer groups and their committed offsets.
#include "client/gateway/kafka/handlers.h"

namespace flotilla::gateway::kafka {

void RegisterGroupHandlers(DispatchTable& /*table*/) {}

}  // namespace flotilla::gateway::kafka
