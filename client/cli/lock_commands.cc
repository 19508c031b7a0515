// `lock` and `elect`: run a command under a lock, and inspect and revoke locks.
#include <algorithm>
#include <cstring>
#include <memory>
#include <thread>
#include <utility>

#include "client/cli/child_command.h"
#include "client/cli/commands.h"
#include "client/cli/coordination_options.h"
#include "client/cli/exit_codes.h"
#include "client/cli/guarded_command.h"
#include "client/cli/pages.h"
#include "client/cli/session.h"
#include "client/cli/signals.h"
#include "client/cli/table.h"
#include "flotilla/v1/coordination.pb.h"

namespace flotilla::cli {
namespace {

constexpr Duration kLockCheckInterval = std::chrono::milliseconds(50);
constexpr Duration kReleaseCheckInterval = std::chrono::milliseconds(200);

struct LockCommandOptions {
  client::LockOptions lock;
  std::string ttl = "10s";
  std::string wait;
  bool try_once = false;
  bool elect = false;
  std::string value;
  std::vector<std::string> topics;
  std::vector<std::string> parsed_command;
  bool now = false;
  bool force = false;
};

// --- run, elect

client::Result<std::unique_ptr<client::Lock>> WaitForLock(Session& session, const LockCommandOptions& line, const RelayedSignals& signals) {
  client::LockOptions options = line.lock;
  options.ttl = *ParseDuration(line.ttl);
  options.wait = line.try_once ? Duration::zero() : ParseDuration(line.wait);
  options.on_waiting = [&session, &signals, said = std::optional<bool>()](const client::Error& why) mutable {
    const bool held = why.reason() == client::reasons::kLockHeld;
    if (std::exchange(said, held) != held) session.Say("waiting: " + std::string(why.message()));
    return !session.interrupted() && !signals.HungUp();
  };
  return line.elect ? client::Lock::Elect(session.client(), options, line.value) : client::Lock::Acquire(session.client(), options);
}

// The lock is renewed until the command has ended, however long it takes to stop.
int SuperviseCommand(Session& session, GuardedCommand& command, const client::Lock& lock, Duration ttl, RelayedSignals& signals) {
  const client::Error overdue(client::ErrorCode::kFailedPrecondition, client::reasons::kLockLost, client::Retry::kNever,
                              "lock " + lock.fence().name + " was not renewed in time");
  client::Error lost;
  GuardedCommand::Permission permission{.token = lock.token(), .kill_at = {}};
  signals.Take();  // discard earlier signals: they could kill the command before it has a handler
  for (std::optional<int> status;; status = command.Wait(kLockCheckInterval)) {
    if (lost.ok()) {
      permission.kill_at = lock.valid_until();
      // A tenth of the TTL lies between SIGTERM and SIGKILL.
      lost = SystemClock().Now() + ttl / 10 < permission.kill_at ? lock.lost() : overdue;
    }
    if (status) return lost.ok() ? *status : session.Fail(lost.Prefixed("the command was stopped"));
    const bool interrupted = session.interrupted();
    permission.ctrl_c = InterruptedOnlyByTerminal();
    permission.stop = !lost.ok() || (interrupted && !permission.ctrl_c);
    permission.signals = signals.Take();
    command.Permit(permission);
  }
}

int RunUnderLock(Session& session, const LockCommandOptions& line) {
  const std::vector<std::string> words = CommandAfterDashes(session, line.parsed_command);
  if (words.empty()) return session.FailUsage("write the lock's name, then --, then the command: NAME -- COMMAND...");
  EnvironmentChanges environment = ProfileEnvironment(session);
  environment["FLOTILLA_LOCK_NAME"] = line.lock.name;
  GuardedCommand command(words, environment);
  if (command.error() != 0) {
    return session.Fail(client::Error(client::ErrorCode::kResourceExhausted, "CANNOT_START", client::Retry::kSafe,
                                      std::string("cannot start a process: ") + std::strerror(command.error())));
  }
  RelayedSignals signals;  // after the fork: the command inherits what was ignored
  const auto lock = WaitForLock(session, line, signals);
  if (session.interrupted() || signals.HungUp()) return kExitInterrupted;
  if (!lock.ok()) return session.Fail(lock.error());
  for (const std::string& topic : line.topics) {
    if (const client::Error error = (*lock)->RaiseFence(topic); !error.ok()) return session.Fail(error);
  }
  return SuperviseCommand(session, command, **lock, *ParseDuration(line.ttl), signals);
}

// --- list, describe, release

std::string LockModeText(const v1::LockState& lock, const v1::LockUser& user) {
  if (lock.permits() != 0) return "semaphore/" + std::to_string(lock.permits());
  return user.mode() == v1::LOCK_MODE_SHARED ? "shared" : "exclusive";
}

std::string LockTokenText(const v1::LockUser& user) { return user.token() == 0 ? "" : std::to_string(user.token()); }

int ListLocks(Session& session, const LockCommandOptions& line) {
  v1::ListLocksRequest request;
  request.set_prefix(line.lock.name);
  v1::ListLocksResponse all;
  if (const client::Error error = CallAllPages(session, request, &all); !error.ok()) return session.Fail(error);
  if (session.json()) {
    session.PrintJson(all);
    return kExitOk;
  }
  Table table({"NAME", "MODE", "HOLDERS", "TOKEN", "HELD", "WAITERS", "LONGEST-WAIT", "OWNER"});
  for (const v1::LockState& lock : all.locks()) {
    const bool held = !lock.holders().empty();
    const v1::LockUser& holder = held ? lock.holders(0) : v1::LockUser::default_instance();
    table.Add({lock.name(), held ? LockModeText(lock, holder) : "", std::to_string(lock.holder_count()), LockTokenText(holder),
               held ? SpanText(holder.age_ms()) : "", std::to_string(lock.waiter_count()),
               lock.waiters().empty() ? "" : SpanText(lock.waiters(0).age_ms()), holder.owner()});
  }
  table.Print(session.out());
  return kExitOk;
}

client::Result<v1::DescribeLockResponse> GetLockState(Session& session, const std::string& name) {
  v1::DescribeLockRequest request;
  request.set_name(name);
  v1::DescribeLockResponse response;
  if (client::Error error = session.Call(request, &response); !error.ok()) return error;
  return response;
}

int DescribeLock(Session& session, const LockCommandOptions& line) {
  const auto described = GetLockState(session, line.lock.name);
  if (!described.ok()) return session.Fail(described.error());
  if (session.json()) {
    session.PrintJson(*described);
    return kExitOk;
  }
  const v1::LockState& lock = described->lock();
  if (lock.holders().empty() && lock.waiters().empty()) {
    session.out() << "lock " << lock.name() << " is free\n";
    return kExitOk;
  }
  Table table({"STATE", "MODE", "TOKEN", "FOR", "EXPIRES-IN", "OWNER"});
  const auto add = [&](const char* state, const v1::LockUser& user) {
    table.Add({user.revoked() ? "revoked" : state, LockModeText(lock, user), LockTokenText(user), SpanText(user.age_ms()),
               SpanText(user.expires_in_ms()), user.owner() + (user.value().empty() ? "" : " (" + Excerpt(user.value()) + ")")});
  };
  for (const v1::LockUser& holder : lock.holders()) add("holds", holder);
  for (const v1::LockUser& waiter : lock.waiters()) add("waits", waiter);
  table.Print(session.out());
  return kExitOk;
}

int AwaitRevokedHolders(Session& session, const std::string& name) {
  for (bool said = false; !session.interrupted(); std::this_thread::sleep_for(kReleaseCheckInterval)) {
    const auto described = GetLockState(session, name);
    if (!described.ok()) return session.Fail(described.error());
    const auto& holders = described->lock().holders();
    const auto stopping = std::find_if(holders.begin(), holders.end(), [](const v1::LockUser& holder) { return holder.revoked(); });
    if (stopping == holders.end()) return kExitOk;
    if (std::exchange(said, true)) continue;
    session.Say("waiting at most " + SpanText(stopping->expires_in_ms()) + " for " + stopping->owner() + " to stop; --now does not wait");
  }
  return kExitInterrupted;
}

int ReleaseLock(Session& session, const LockCommandOptions& line) {
  v1::ForceUnlockRequest request;
  request.set_name(line.lock.name);
  request.set_at_once(line.now);
  v1::ForceUnlockResponse response;
  const client::Error error = session.Call(request, &response);
  if (!error.ok()) return session.Fail(error);
  if (response.holders().empty()) {
    return session.Fail(client::Error(client::ErrorCode::kNotFound, "LOCK_NOT_HELD", client::Retry::kNever,
                                      "nobody holds lock " + line.lock.name + "; see flotilla lock list"));
  }
  if (session.json()) session.PrintJson(response);
  for (const v1::LockUser& holder : response.holders()) session.Say("took " + line.lock.name + " from " + holder.owner());
  return AwaitRevokedHolders(session, line.lock.name);
}

// --- The command line

std::string CheckLockTtl(const std::string& text) {
  const std::optional<Duration> ttl = ParseDuration(text);
  return ttl && *ttl >= std::chrono::seconds(5) && *ttl <= std::chrono::seconds(60)
             ? ""
             : "'" + Excerpt(text) + "' is not a duration from 5s to 60s";
}

std::string CheckLockWait(const std::string& text) {
  return ParseDuration(text) ? "" : "'" + Excerpt(text) + "' is not a duration; use 500ms, 10s or 2m";
}

// The options live as long as the command.
LockCommandOptions& BindLockOptions(Command command, Session& session, int (*run)(Session&, const LockCommandOptions&)) {
  const auto line = std::make_shared<LockCommandOptions>();
  command.OnParsed([&session, line, run] { session.action = std::bind_front(run, std::ref(session), *line); });
  return *line;
}

LockCommandOptions& AddRunOptions(Command command, Session& session) {
  LockCommandOptions& line = BindLockOptions(command, session, RunUnderLock);
  AddPathArgument(command, "NAME", line.lock.name, "A path such as /billing/nightly").Required();
  command.AddOption("COMMAND", line.parsed_command, "The command to run, after --; it gets FLOTILLA_LOCK_NAME and FLOTILLA_LOCK_TOKEN")
      .Required();
  command.AddOption("--ttl", line.ttl, "Lease time: the lock expires this long after its last renewal; 5s to 60s")
      .Check(CheckLockTtl)
      .ValueName("TIME");
  command.AddOption("--owner", line.lock.owner, "Owner name that lock list and lock describe show; default: HOST:PID").Check(WrongUtf8);
  command.AddOption("--wait", line.wait, "Timeout for acquiring the lock, then exit code 5; default: wait forever")
      .Check(CheckLockWait)
      .ValueName("TIME");
  command.AddFlag("--try", line.try_once, "Exit with code 5 at once if the lock is held").Excludes("--wait");
  command
      .AddOption("--raise-fence", line.topics, "Fence earlier holders off this topic before the command starts; repeatable; default: none")
      .RepeatableWithOneArgument()
      .ValueName("TOPIC");
  return line;
}

}  // namespace

void AddLockCommands(Command app, Session& session) {
  const Command lock = app.AddCommand("lock", "Run commands under distributed locks and semaphores, and manage them");
  lock.RequireSubcommand();

  const Command run = lock.AddCommand("run", "Run a command while a lock is held, and stop it if the lock is lost");
  LockCommandOptions& running = AddRunOptions(run, session);
  run.AddFlag("--shared", running.lock.shared, "Acquire the lock in shared mode");
  run.AddOption("--permits", running.lock.permits, "Use a semaphore with this many permits; default: a lock")
      .InRange(1, 1000)
      .Excludes("--shared");

  const Command list = lock.AddCommand("list", "List the locks and elections that have holders or waiters");
  AddPathArgument(list, "PREFIX", BindLockOptions(list, session, ListLocks).lock.name,
                  "Only locks with this prefix, such as /billing; default: all locks");

  const Command describe = lock.AddCommand("describe", "Show a lock's holders and waiters");
  AddPathArgument(describe, "NAME", BindLockOptions(describe, session, DescribeLock).lock.name, "Lock name").Required();

  const Command release = lock.AddCommand("release", "Revoke a lock from its holders, and wait until they have stopped");
  LockCommandOptions& releasing = BindLockOptions(release, session, ReleaseLock);
  AddPathArgument(release, "NAME", releasing.lock.name, "Lock name").Required();
  release.AddFlag("--force", releasing.force, "Required: confirms that you revoke another process's lock").Required();
  release.AddFlag("--now", releasing.now, "Do not wait for the holders to stop; use it only if they are known to be dead");

  const Command elect = app.AddCommand("elect", "Join a leader election, run a command while leading, and stop it if leadership is lost");
  LockCommandOptions& electing = AddRunOptions(elect, session);
  electing.elect = true;
  elect.AddOption("--value", electing.value, "Value that observers see while this process leads, such as its address; default: empty");
}

}  // namespace flotilla::cli
