// The signals of the CLI's process. Signal handlers are global, so their state is too.
#pragma once

#include <cstdint>

namespace flotilla::cli {

// From here on the first SIGINT or SIGTERM asks the program to end, and the same signal a second time kills it.
void CatchInterrupts();
bool Interrupted();
// The only interrupt was Ctrl-C. The terminal sends that to the whole foreground process group, child processes included.
bool InterruptedOnlyByTerminal();
// If SIGINT was caught, ends the process by that signal. A shell ends its loop or script only if the command died that way.
void DieIfSigintWasCaught();

// Catches SIGHUP, SIGUSR1 and SIGUSR2, which belong to a child process. One instance at a time; the signals stay caught after its end.
class RelayedSignals {
 public:
  RelayedSignals();

  // The signals that came since the last call, with bit N for signal N.
  uint32_t Take();
  // The process had a terminal, that terminal was closed, and SIGHUP was not ignored (nohup).
  bool HungUp() const;

 private:
  bool ends_with_terminal_ = false;
};

}  // namespace flotilla::cli
