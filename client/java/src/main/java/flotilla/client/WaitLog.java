package flotilla.client;

import java.lang.System.Logger.Level;
import java.time.Duration;

/** Logs what a consumer is waiting for, once per wait and only if the wait lasts. */
final class WaitLog {
  private static final Duration QUIET = Duration.ofSeconds(3);

  private final String who;
  private final String what;
  private boolean waiting;
  private boolean logged;
  private long since;

  WaitLog(String who, String what) {
    this.who = who;
    this.what = what;
  }

  /** A call made at {@code start}, by System.nanoTime, had no result. Returns how long the wait has lasted. */
  Duration stillWaiting(long start, String why) {
    if (!waiting) {
      waiting = true;
      since = start;
    }
    Duration waited = Duration.ofNanos(System.nanoTime() - since);
    if (!logged && waited.compareTo(QUIET) >= 0) {
      logged = true;
      Brokers.LOG.log(Level.WARNING, "{0}: waiting for {1}: {2}", who, what, why);
    }
    return waited;
  }

  void end() {
    waiting = false;
    logged = false;
  }
}
