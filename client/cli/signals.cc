#include "client/cli/signals.h"

#include <fcntl.h>
#include <unistd.h>

#include <atomic>
#include <csignal>

namespace flotilla::cli {
namespace {

// With bit N for signal N.
std::atomic<uint32_t> caught_interrupts{0};
std::atomic<uint32_t> caught_for_relay{0};
std::atomic<bool> interrupted_by_process{false};
static_assert(std::atomic<uint32_t>::is_always_lock_free && std::atomic<bool>::is_always_lock_free);

constexpr uint32_t SignalBit(int signal) { return uint32_t{1} << signal; }

void OnInterrupt(int signal, siginfo_t* info, void* /*context*/) {
  if (signal != SIGINT || info->si_code != SI_KERNEL) interrupted_by_process = true;
  caught_interrupts |= SignalBit(signal);
}

void OnRelayedSignal(int signal) { caught_for_relay |= SignalBit(signal); }

bool HasControllingTerminal() {
  const int terminal = ::open("/dev/tty", O_RDONLY | O_CLOEXEC | O_NOCTTY);
  if (terminal >= 0) ::close(terminal);
  return terminal >= 0;
}

}  // namespace

void CatchInterrupts() {
  struct sigaction action{};
  action.sa_sigaction = OnInterrupt;
  action.sa_flags = static_cast<int>(SA_SIGINFO | SA_RESETHAND);  // and no SA_RESTART: a read that waits for input is woken
  for (const int signal : {SIGINT, SIGTERM}) sigaction(signal, &action, nullptr);
}

bool Interrupted() { return caught_interrupts != 0; }

bool InterruptedOnlyByTerminal() { return Interrupted() && !interrupted_by_process; }

void DieIfSigintWasCaught() {
  if ((caught_interrupts & SignalBit(SIGINT)) != 0) std::raise(SIGINT);  // SA_RESETHAND has restored the default action
}

RelayedSignals::RelayedSignals() {
  struct sigaction action{};
  action.sa_handler = OnRelayedSignal;
  action.sa_flags = SA_RESTART;
  struct sigaction on_hangup{};
  sigaction(SIGHUP, &action, &on_hangup);
  for (const int signal : {SIGUSR1, SIGUSR2}) sigaction(signal, &action, nullptr);
  ends_with_terminal_ = on_hangup.sa_handler != SIG_IGN && HasControllingTerminal();
}

// NOLINTNEXTLINE(readability-convert-member-functions-to-static): only an instance proves that the signals are caught
uint32_t RelayedSignals::Take() { return caught_for_relay.exchange(0); }

bool RelayedSignals::HungUp() const {
  return ends_with_terminal_ && (caught_for_relay & SignalBit(SIGHUP)) != 0 && !HasControllingTerminal();
}

}  // namespace flotilla::cli
