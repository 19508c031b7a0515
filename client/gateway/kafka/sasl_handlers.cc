// SASL authentication. A handler authenticates the connection by setting ConnectionState::principal.
#include "client/gateway/kafka/handlers.h"

namespace flotilla::gateway::kafka {

void RegisterSaslHandlers(DispatchTable& /*table*/) {}

}  // namespace flotilla::gateway::kafka
