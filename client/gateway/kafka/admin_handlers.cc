// Topics, configs and ACLs.
#include "client/gateway/kafka/handlers.h"

namespace flotilla::gateway::kafka {

void RegisterAdminHandlers(DispatchTable& /*table*/) {}

}  // namespace flotilla::gateway::kafka
