#include "client/copy/backup/object_store.h"

#include "client/copy/backup/errors.h"

namespace flotilla::copy {

Error CheckObjectName(const std::string& name) {
  const std::string framed = "/" + name + "/";
  const bool valid = name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-/") == std::string::npos &&
                     framed.find("//") == std::string::npos && framed.find("/.") == std::string::npos;
  return valid ? Error() : InvalidBackupArgument("'" + name + "' is not the name of a backup's file");
}

}  // namespace flotilla::copy
