// How the program ends. Scripts depend on these numbers.
#pragma once

namespace flotilla::cli {

inline constexpr int kExitOk = 0;
inline constexpr int kExitFailed = 1;
inline constexpr int kExitUsage = 2;
inline constexpr int kExitCannotConnect = 3;
inline constexpr int kExitNotFound = 4;
inline constexpr int kExitPrecondition = 5;
inline constexpr int kExitDenied = 6;
inline constexpr int kExitTimeout = 7;
inline constexpr int kExitPartial = 8;  // some of many failed
inline constexpr int kExitUnhealthy = 9;
// As in shells: a child command could not be started, does not exist, or was killed by the signal that is added to this.
inline constexpr int kExitCannotRun = 126;
inline constexpr int kExitNoSuchCommand = 127;
inline constexpr int kExitSignalled = 128;
inline constexpr int kExitInterrupted = 130;
// Whoever read the output went away. In a shell this is 128 + SIGPIPE, by which main ends, as programs in a pipeline do.
inline constexpr int kExitNoReader = 141;

}  // namespace flotilla::cli
