// How our programs end.
#pragma once

namespace flotilla {

// Flushes the log and standard output, and ends the process without static destructors and exit handlers. gRPC's threads outlive
// main, and would use what those free, such as OpenSSL's tables during a handshake. OPENSSL_INIT_NO_ATEXIT would come too late:
// cpp-httplib initializes OpenSSL before main.
[[noreturn]] void ExitProcess(int code);

}  // namespace flotilla
