#include "client/gateway/kafka/admin/admin_handlers.h"

#include "client/gateway/kafka/handlers.h"

namespace flotilla::gateway::kafka {

void RegisterAdminHandlers(DispatchTable& table) {
  RegisterTopicHandlers(table);
  RegisterConfigHandlers(table);
  RegisterReplicaHandlers(table);
  RegisterQuotaHandlers(table);
}

}  // namespace flotilla::gateway::kafka
