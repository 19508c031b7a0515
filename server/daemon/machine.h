// The configuration checks that depend on the local machine.
#pragma once

#include <vector>

#include "server/config/relations.h"
#include "storage/base/status.h"

namespace flotilla {

// Finds what would make a start on this machine fail; safe while the node runs. Findings that may be fine on another machine or for another
// user are warnings. Opens nothing that other processes can see, but resolves the listeners' host names.
std::vector<config::Finding> CheckMachine(const config::Config& config);

// DIRECTORY_UNUSABLE if log.to is file and log.dir is not writable.
Status CheckLogDirectory(const config::LogConfig& log);

// Replaces port 0 with currently free ports, because the addresses are advertised before the listeners open.
Status TakeFreePorts(config::ListenConfig* listen);

}  // namespace flotilla
