#include "server/daemon/library_settings.h"

#include "server/rpc/library_log.h"
#include "storage/service/grpc_tuning.h"

namespace flotilla {

void SetUpLibraries() {
  TuneGrpc();
  rpc::TakeLibraryLog();
}

}  // namespace flotilla
