package flotilla.client;

import java.time.Duration;

/** Options of {@link Flotilla#lock} and {@link Flotilla#elect}. */
public final class LockOptions {
  Duration ttl = Duration.ofSeconds(10);
  Duration waitMax = Brokers.FOREVER;
  String owner = "";
  boolean shared;
  int permits;

  /** How long the lock outlives a holder that died: 5 to 60 s. Default: 10 s. */
  public LockOptions ttl(Duration time) {
    ttl = time;
    return this;
  }

  /** How long to wait in the queue before failing with LOCK_HELD. Zero tries once. Default: no limit. */
  public LockOptions waitMax(Duration time) {
    waitMax = time;
    return this;
  }

  /** Who this is, for {@code flotilla lock describe}. Default: this process's address. */
  public LockOptions owner(String text) {
    owner = text;
    return this;
  }

  /** Acquires the lock in shared mode. Not for elections. */
  public LockOptions shared() {
    shared = true;
    return this;
  }

  /** Makes it a semaphore with this many permits. Its holders have no token. Not for elections. */
  public LockOptions permits(int holders) {
    permits = holders;
    return this;
  }
}
