// How a server wants libraries that all threads share to behave.
#pragma once

namespace flotilla {

// First of all, while there is one thread.
void SetUpLibraries();

// Checks the replacements of gRPC's and the C library's functions, and logs one line for each. The store checks its CRC itself.
void CheckReplacedFunctions();

}  // namespace flotilla
