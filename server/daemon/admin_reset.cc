#include "server/daemon/admin_reset.h"

#include <glog/logging.h>
#include <unistd.h>

#include <cerrno>
#include <ostream>

#include "flotilla/internal/v1/access.pb.h"
#include "server/security/changes.h"
#include "storage/rocks/posix_file.h"
#include "storage/rocks/stopped_store.h"
#include "storage/tls/digests.h"

namespace flotilla {
namespace {

std::string AdminResetPath(const std::string& directory) { return directory + "/ADMIN_RESET"; }

}  // namespace

int ResetAdmin(const std::string& directory, const Talk& talk) {
  const Result<std::unique_ptr<storage::StoppedStore>> stopped = storage::StoppedStore::Open(directory);
  if (!stopped.ok()) return Fail(stopped.status(), talk);
  if (const Status owned = CheckOwner(directory, "reset-admin"); !owned.ok()) return Fail(owned, talk);
  const security::NewKey key = security::MakeKey(security::kFirstAdministrator, tls::SecretBytes);
  internal::v1::AdminReset reset;
  reset.set_key_id(key.kept.key_id());
  reset.set_hash(key.kept.hash());
  // Print the key first: a key that nobody has seen must not replace the existing ones.
  if (!(talk.out << key.text << '\n' << std::flush))
    return Fail(Status(Reason::kInvalidArgument, "the key cannot be printed; nothing was done"), talk);
  const Status written = storage::WriteFileAtomically(AdminResetPath(directory), reset.SerializeAsString());
  if (!written.ok()) return Fail(written, talk);
  talk.err << "Start the node. Once it has reached the cluster, this is the only key of the user " << security::kFirstAdministrator
           << ", who has all permissions.\n"
           << std::flush;
  return 0;
}

Result<std::string> ReadAdminReset(const std::string& directory) {
  FLOTILLA_ASSIGN_OR_RETURN(const std::optional<std::string> content, storage::ReadWholeFile(AdminResetPath(directory)));
  return content.value_or("");
}

void ForgetAdminReset(const std::string& directory) {
  const std::string path = AdminResetPath(directory);
  const Status gone = ::unlink(path.c_str()) == 0 ? storage::SyncDirectory(directory) : storage::FileError("delete", path, errno);
  LOG_IF(ERROR, !gone.ok()) << "event=admin_reset_stays reason=\"" << gone << '"';
}

}  // namespace flotilla
