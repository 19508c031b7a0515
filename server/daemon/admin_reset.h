// `flotillad reset-admin`: a new key for the user "admin", for people who are locked out and can stop a node.
//
// The command writes the key's hash to the file ADMIN_RESET in the data directory. After its next start the node submits the hash to the
// metadata leader and deletes the file.
#pragma once

#include <string>

#include "server/daemon/stopped_node.h"

namespace flotilla {

// Prints the key; returns the exit code.
int ResetAdmin(const std::string& directory, const Talk& talk);

// A serialized internal::v1::AdminReset. Empty: there is none. DIRECTORY_UNUSABLE.
Result<std::string> ReadAdminReset(const std::string& directory);
void ForgetAdminReset(const std::string& directory);

}  // namespace flotilla
