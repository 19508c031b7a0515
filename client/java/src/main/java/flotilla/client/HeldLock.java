package flotilla.client;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import com.google.protobuf.ByteString;
import flotilla.client.Brokers.Attempts;
import flotilla.v1.CampaignRequest;
import flotilla.v1.CloseSessionRequest;
import flotilla.v1.CoordinationServiceGrpc;
import flotilla.v1.Fence;
import flotilla.v1.KeepAliveRequest;
import flotilla.v1.LockMode;
import flotilla.v1.LockRequest;
import flotilla.v1.OpenSessionRequest;
import flotilla.v1.Retry;
import io.grpc.Deadline;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.function.ToLongFunction;

/**
 * A lock, or the lead in an election. It has a session of its own, which a thread renews until {@link #close}.
 *
 * <pre>{@code
 * try (var lock = client.lock("/billing/nightly");
 *     var producer = client.producer("invoices", new ProducerOptions().fence(lock))) {
 *   while (lock.isHeld()) producer.send(nextInvoice());
 * }
 * }</pre>
 */
public final class HeldLock implements AutoCloseable {
  // Calls are short, so that failover from a frozen node is much faster than the shortest TTL.
  private static final int CALL_MS = 1000;
  private static final int PAUSE_MS = 50;
  private static final Attempts QUEUEING = Attempts.within(Duration.ofMillis(3 * CALL_MS));
  private static final Attempts RELEASING = new Attempts(Duration.ofSeconds(5), Duration.ofMillis(CALL_MS), true);

  private final Brokers brokers;
  private final String name;
  private final Duration ttl;
  private final String session;
  private final Thread renewer;
  private final CompletableFuture<Void> lost = new CompletableFuture<>();
  private long token;

  // Guarded by this.
  private Deadline validUntil;
  private boolean released;

  private HeldLock(Brokers brokers, String path, LockOptions options, Duration openTimeout) {
    this.brokers = brokers;
    name = path.startsWith("/") ? path : "/" + path;
    ttl = options.ttl;
    if (ttl.isZero()) {
      throw new IllegalArgumentException("the TTL is 0; use 5 to 60 s");
    }
    validUntil = validityFromNow();
    OpenSessionRequest request = OpenSessionRequest.newBuilder()
        .setPath(name).setTtlMs(Math.toIntExact(ttl.toMillis())).setOwner(options.owner).build();
    session = brokers.call(CoordinationServiceGrpc.getOpenSessionMethod(), request, Attempts.within(openTimeout))
        .getSession();
    brokers.locks.add(this);
    renewer = Brokers.daemon("lock " + name, this::keep);
    renewer.start();
  }

  static HeldLock lock(Brokers brokers, String name, LockOptions options) {
    LockMode mode = options.shared ? LockMode.LOCK_MODE_SHARED : LockMode.LOCK_MODE_UNSPECIFIED;
    return acquire(brokers, name, options, turn -> {
      LockRequest request = turn.toBuilder().setMode(mode).setPermits(options.permits).build();
      return brokers.call(CoordinationServiceGrpc.getLockMethod(), request, QUEUEING).getToken();
    });
  }

  static HeldLock elect(Brokers brokers, String name, String value, LockOptions options) {
    if (options.shared || options.permits != 0) {
      throw new IllegalArgumentException("an election has one leader; leave out shared and permits");
    }
    return acquire(brokers, name, options, turn -> {
      CampaignRequest request = CampaignRequest.newBuilder()
          .setName(turn.getName()).setSession(turn.getSession()).setValue(ByteString.copyFromUtf8(value))
          .setTryOnce(turn.getTryOnce()).setMaxWaitMs(turn.getMaxWaitMs()).setKeepPlace(turn.getKeepPlace()).build();
      return brokers.call(CoordinationServiceGrpc.getCampaignMethod(), request, QUEUEING).getToken();
    });
  }

  /** Larger than the tokens of all earlier holders. 0 for a semaphore. */
  public long token() {
    return token;
  }

  /** Name and token, for writes through generated stubs. */
  public Fence fence() {
    return Fence.newBuilder().setName(name).setToken(token).build();
  }

  /** False for good once the lock is lost or released. Goes by this process's clock, and asks no broker. */
  public synchronized boolean isHeld() {
    return !released && !lost.isDone() && !validUntil.isExpired();
  }

  /** Completes when the lock is lost: stop the work then, and close it. Does not complete on {@link #close}. */
  public CompletableFuture<Void> lost() {
    return lost.copy();
  }

  /** Releases the lock. If no broker answers within 5 seconds, the next holder waits for the TTL. */
  @Override
  public void close() {
    synchronized (this) {
      if (released) {
        return;
      }
      released = true;
    }
    brokers.locks.remove(this);
    renewer.interrupt();
    boolean interrupted = Thread.interrupted(); // gRPC would make no call
    try {
      CloseSessionRequest request = CloseSessionRequest.newBuilder().setPath(name).setSession(session).build();
      brokers.call(CoordinationServiceGrpc.getCloseSessionMethod(), request, RELEASING);
    } catch (FlotillaException failure) {
      Brokers.LOG.log(System.Logger.Level.WARNING, "{0} is free only after its TTL: {1}", name, failure.getMessage());
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /** A waiter whose session ends has lost only its queue position, so it queues again. */
  private static HeldLock acquire(Brokers brokers, String name, LockOptions options, ToLongFunction<LockRequest> ask) {
    Deadline end = Brokers.after(options.waitMax);
    Duration openTimeout = brokers.timeout;
    while (true) {
      HeldLock lock = new HeldLock(brokers, name, options, openTimeout);
      boolean granted = false;
      try {
        granted = lock.queue(ask, end);
      } finally {
        if (!granted) {
          lock.close();
        }
      }
      if (granted) {
        return lock;
      }
      openTimeout = brokers.timeout.plusMillis(end.timeRemaining(MILLISECONDS));
    }
  }

  /** False: the session has ended. */
  private boolean queue(ToLongFunction<LockRequest> ask, Deadline end) {
    while (isHeld()) {
      int waitMs = Math.clamp(end.timeRemaining(MILLISECONDS), 0, CALL_MS);
      try {
        token = ask.applyAsLong(LockRequest.newBuilder().setName(name).setSession(session)
            .setTryOnce(waitMs == 0).setMaxWaitMs(waitMs).setKeepPlace(waitMs > 0).build());
        return isHeld();
      } catch (FlotillaException failure) {
        if (failure.reason().equals("SESSION_NOT_FOUND")) {
          return false;
        }
        boolean busy = failure.reason().equals("LOCK_HELD");
        boolean overdue = -end.timeRemaining(MILLISECONDS) > brokers.timeout.toMillis();
        if (busy ? end.isExpired() : overdue || failure.retry() == Retry.RETRY_NEVER) {
          throw failure;
        }
        Brokers.sleep(busy ? 0 : Math.max(PAUSE_MS, failure.retryAfter().toMillis()));
      }
    }
    return false;
  }

  /** A renewal's timeout is a fifth of the TTL, so a longer TTL tolerates a slower cluster. */
  private void keep() {
    KeepAliveRequest request = KeepAliveRequest.newBuilder().setPath(name).setSession(session).build();
    long pauseMs = 0;
    while (isHeld()) {
      try {
        // A renewal is due every sixth of the TTL. The rest must outlast an election and a call to the failed node.
        long ttlMs = ttl.toMillis();
        Brokers.sleep(Math.min(validMs(), Math.max(pauseMs, validMs() - ttlMs * 9 / 10 + ttlMs / 6)));
        Deadline renewed = validityFromNow();
        Duration limit = Duration.ofMillis(Math.min(ttl.toMillis() / 5, validMs()));
        brokers.call(CoordinationServiceGrpc.getKeepAliveMethod(), request, Attempts.within(limit));
        prolong(renewed);
        pauseMs = 0;
      } catch (FlotillaException failure) {
        if (failure.reason().equals("SESSION_NOT_FOUND")) {
          break;
        }
        pauseMs = Math.max(PAUSE_MS, failure.retryAfter().toMillis());
      }
    }
    synchronized (this) {
      if (released) {
        return;
      }
    }
    lost.complete(null);
  }

  private synchronized void prolong(Deadline until) {
    if (isHeld()) {
      validUntil = until;
    }
  }

  private synchronized long validMs() {
    return Math.max(0, validUntil.timeRemaining(MILLISECONDS));
  }

  /** The last tenth of the TTL is for clocks that drift, and for the holder to stop. */
  private Deadline validityFromNow() {
    return Brokers.after(ttl.multipliedBy(9).dividedBy(10));
  }
}
