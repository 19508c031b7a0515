package flotilla.client;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import flotilla.v1.LoginRequest;
import flotilla.v1.LoginResponse;
import flotilla.v1.Retry;
import io.grpc.Deadline;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.function.Function;

/**
 * Exchanges an identity provider's JWT for a token, on a thread of its own: when a call has no valid token, and at half
 * of a token's lifetime. Any thread may use it.
 */
final class Login {
  private static final long INTERVAL_MS_MIN = 250;
  private static final long RENEWAL_RETRY_MS = 1000;

  private final JwtSource source;
  private final Function<LoginRequest, LoginResponse> send;
  private final ScheduledThreadPoolExecutor thread = new ScheduledThreadPoolExecutor(1, work -> Brokers.daemon("login", work));
  private String token = "";
  private Deadline expiry = afterMs(0);
  private Deadline notBefore = afterMs(0);
  private Future<?> scheduled;
  /** Of the next attempt, or of the one in flight. */
  private CompletableFuture<String> outcome = new CompletableFuture<>();
  /** An attempt is in flight, or is scheduled as early as possible. */
  private boolean due;
  /** Owned by the thread. */
  private boolean warned;

  /** {@code send} makes one attempt. */
  Login(JwtSource source, Function<LoginRequest, LoginResponse> send) {
    this.source = source;
    this.send = send;
    thread.setRemoveOnCancelPolicy(true);
  }

  /** For a call. Without a valid token this is the outcome of one attempt. */
  synchronized CompletableFuture<String> token() {
    if (!expiry.isExpired()) {
      return CompletableFuture.completedFuture(token);
    }
    if (!due) {
      due = true;
      schedule(notBefore);
    }
    return outcome;
  }

  /** A node has rejected this token. */
  synchronized void drop(String rejected) {
    if (token.equals(rejected)) {
      expiry = afterMs(0);
    }
  }

  void close() {
    CompletableFuture<String> last;
    synchronized (this) {
      thread.shutdownNow();
      last = outcome;
    }
    last.completeExceptionally(FlotillaException.closed("client"));
  }

  private void attempt() {
    synchronized (this) {
      scheduled.cancel(false); // token() may have scheduled another attempt since this one was taken from the queue
      due = true;
    }
    try {
      LoginRequest.Builder request = LoginRequest.newBuilder().setProviderToken(source.read());
      Deadline sentAt = afterMs(0);
      LoginResponse response = send.apply(request.setRenew(validToken()).build());
      warned = false;
      accept(response, sentAt).complete(response.getToken());
    } catch (RuntimeException thrown) {
      fail(FlotillaException.from(thrown));
    }
  }

  private synchronized String validToken() {
    return expiry.isExpired() ? "" : token;
  }

  private synchronized CompletableFuture<String> accept(LoginResponse response, Deadline sentAt) {
    token = response.getToken();
    expiry = sentAt.offset(response.getLifetimeMs(), MILLISECONDS);
    return endAttempt(0, sentAt.offset(response.getLifetimeMs() / 2, MILLISECONDS));
  }

  private void fail(FlotillaException failure) {
    boolean renewing = !validToken().isEmpty() && !thread.isShutdown();
    if (renewing && !failure.isTransient() && !warned) {
      warned = true;
      Brokers.LOG.log(System.Logger.Level.WARNING, "the token could not be renewed: {0}", failure.getMessage());
    }
    // The calls that wait were not sent.
    endAttempt(failure.retryAfter().toMillis(), renewing ? afterMs(RENEWAL_RETRY_MS) : null)
        .completeExceptionally(failure.prefixed("", failure.isTransient() ? Retry.RETRY_SAFE : Retry.RETRY_NEVER));
  }

  /** Returns the attempt's outcome, to be completed without the lock. {@code next} may be null: when a call needs it. */
  private synchronized CompletableFuture<String> endAttempt(long pauseMs, Deadline next) {
    CompletableFuture<String> ended = outcome;
    if (!thread.isShutdown()) {
      outcome = new CompletableFuture<>();
    }
    due = false;
    notBefore = afterMs(Math.max(INTERVAL_MS_MIN, pauseMs));
    if (next != null) {
      schedule(next.isBefore(notBefore) ? notBefore : next);
    }
    return ended;
  }

  private void schedule(Deadline at) {
    if (scheduled != null) {
      scheduled.cancel(false);
    }
    if (!thread.isShutdown()) {
      scheduled = thread.schedule(this::attempt, at.timeRemaining(NANOSECONDS), NANOSECONDS);
    }
  }

  private static Deadline afterMs(long ms) {
    return Deadline.after(ms, MILLISECONDS);
  }
}
