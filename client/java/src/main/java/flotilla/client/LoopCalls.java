package flotilla.client;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.grpc.Context;
import io.grpc.MethodDescriptor;
import java.lang.System.Logger.Level;
import java.util.concurrent.CountDownLatch;
import java.util.function.Supplier;

/**
 * The calls of a consumer, a reader or a worker. Each is a single attempt, so its loop checks its timeout between them.
 * Any thread may call {@link #stop}, which cancels the call in flight.
 */
final class LoopCalls {
  final Brokers brokers;
  /** "group billing" or "reader of orders". */
  final String who;
  private final Context.CancellableContext running = Context.ROOT.withCancellation();
  private final CountDownLatch stopped = new CountDownLatch(1);
  private final WaitLog outage;
  /** After the first response, an outage of any length is waited out. */
  private boolean connected;
  private int failures;

  LoopCalls(Brokers brokers, String who) {
    this.brokers = brokers;
    this.who = who;
    outage = new WaitLog(who, "the cluster");
  }

  /** Null after a transient error, or when stopped. */
  <Q, A> A attempt(MethodDescriptor<Q, A> method, Q request) {
    long start = System.nanoTime();
    Endpoint endpoint = brokers.endpoint(method);
    try {
      A response = untilStopped(() -> Brokers.download(endpoint, method, request, Brokers.ATTEMPT.toNanos()));
      succeeded();
      return response;
    } catch (FlotillaException failure) {
      failed(endpoint, start, failure);
      return null;
    }
  }

  /** Calls that {@code work} starts are cancelled by {@link #stop}. */
  <T> T untilStopped(Supplier<T> work) {
    Context previous = running.attach();
    try {
      return work.get();
    } finally {
      running.detach(previous);
    }
  }

  void succeeded() {
    connected = true;
    failures = 0;
    outage.end();
  }

  /** Fails over and backs off after a transient error of a call made at {@code start}. Throws any other error. */
  void failed(Endpoint endpoint, long start, FlotillaException failure) {
    if (isStopped()) {
      return;
    }
    if (!failure.isTransient() || Thread.currentThread().isInterrupted()) {
      throw failure;
    }
    brokers.failOverFrom(endpoint);
    if (outage.stillWaiting(start, failure.getMessage()).compareTo(brokers.timeout) >= 0 && !connected) {
      outage.end();
      throw failure;
    }
    sleep(Brokers.pauseMs(failures++, failure));
  }

  /** Returns early when stopped. */
  void sleep(long ms) {
    Brokers.interruptibly(() -> stopped.await(ms, MILLISECONDS));
  }

  void stop() {
    stopped.countDown();
    running.close();
  }

  boolean isStopped() {
    return stopped.getCount() == 0;
  }

  void warn(String text) {
    Brokers.LOG.log(Level.WARNING, "{0}: {1}", who, text);
  }
}
