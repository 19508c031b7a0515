#include "client/cli/backup_place.h"

#include <utility>

#include "client/copy/backup/errors.h"
#include "storage/objects/stores.h"

namespace flotilla::cli {

client::Result<std::unique_ptr<copy::ObjectStore>> OpenBackupPlace(const BackupPlace& place, const Session& session, const Clock& clock) {
  auto store = objects::OpenStore({.location = place.place,
                                   .s3_endpoint = place.s3_endpoint,
                                   .timeout = session.timeout(),
                                   .interrupted = [&session] { return session.interrupted(); }},
                                  clock);
  if (!store.ok()) return copy::ErrorOfStore(store.status());
  if (!place.s3_endpoint.empty() && !place.place.starts_with("s3://")) {
    return copy::InvalidBackupArgument("--s3-endpoint needs a location such as s3://BUCKET/PREFIX");
  }
  return std::make_unique<copy::ObjectStore>(*std::move(store));
}

}  // namespace flotilla::cli
