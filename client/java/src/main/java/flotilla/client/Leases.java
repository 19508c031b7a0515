package flotilla.client;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import com.google.protobuf.ByteString;
import flotilla.v1.Job;
import flotilla.v1.Outcome;
import flotilla.v1.OutcomeKind;
import flotilla.v1.OutcomeResult;
import flotilla.v1.QueueNotice;
import flotilla.v1.QueueServiceGrpc;
import flotilla.v1.SettleRequest;
import flotilla.v1.SettleResponse;
import flotilla.v1.TakeRequest;
import flotilla.v1.TakeResponse;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;

/**
 * The jobs that a worker holds. One thread takes jobs; any thread may finish one, or stop. A background thread extends
 * the leases, and sends the outcomes that no Take is about to carry.
 */
final class Leases {
  /**
   * A Take is not cancelled by a stop, because the jobs of a lost response wait for their leases to expire. So a stop
   * takes up to this long.
   */
  private static final int TAKE_WAIT_MS = 1000;

  private final TakeRequest request;
  private final int slots;
  private final long extendEveryNanos;
  private final LoopCalls takes;
  private final LoopCalls settles;
  private final CompletableFuture<Void> settled = new CompletableFuture<>();
  /** Of the last response. Only for the thread that takes. */
  private List<QueueNotice> notices = List.of();
  private boolean connected;

  // Guarded by this.
  private final Set<ByteString> held = new HashSet<>();
  private final List<NamedOutcome> unsent = new ArrayList<>();
  /** By System.nanoTime. */
  private long extendAt;
  private boolean taking;
  private boolean hasSuspect;
  /** A suspect waits no longer for the running jobs, so that a long job does not idle the other slots. */
  private long drainUntil = System.nanoTime();
  private boolean stopped;
  private boolean closed;
  private RuntimeException failure;

  private record NamedOutcome(String job, Outcome outcome) {}

  /** {@code request}: what all Takes have in common. */
  Leases(Brokers brokers, TakeRequest request, int slots) {
    this.request = request;
    this.slots = slots;
    extendEveryNanos = MILLISECONDS.toNanos(request.getLeaseMs()) / 3;
    takes = new LoopCalls(brokers, "queue " + request.getQueue());
    settles = new LoopCalls(brokers, takes.who);
    settles.succeeded(); // a Take has reached the cluster before the first Settle
  }

  void start() {
    Brokers.daemon("leases " + request.getQueue(), () -> {
      try {
        settleUntilClosed();
      } catch (RuntimeException thrown) {
        fail(thrown);
      } finally {
        settled.complete(null);
      }
    }).start();
  }

  synchronized void stop() {
    stopped = true;
    notifyAll();
  }

  synchronized boolean isStopped() {
    return stopped;
  }

  /** Stops. {@link #close} throws the first failure. */
  synchronized void fail(RuntimeException cause) {
    if (failure == null) {
      failure = cause;
    }
    stop();
  }

  /** Waits for a free slot, and makes one attempt. Returns jobs that may start now; each must be finished. */
  List<Job> take() {
    TakeRequest.Builder next = request.toBuilder().setMaxWaitMs(TAKE_WAIT_MS).setExistingOnly(connected);
    List<NamedOutcome> outcomes;
    synchronized (this) {
      if (!await(this::mayTake, Long.MAX_VALUE)) {
        return List.of();
      }
      taking = true;
      next.setMaxJobs(slots - held.size());
      outcomes = takeUnsent();
    }
    List<Job> jobs = callTake(next.addAllOutcomes(messagesOf(outcomes)).build(), outcomes);
    synchronized (this) {
      if (held.isEmpty()) {
        extendAt = System.nanoTime() + extendEveryNanos;
      }
      jobs.forEach(job -> held.add(job.getReceipt()));
      taking = false;
      hasSuspect = jobs.stream().anyMatch(Job::getSuspect);
      notifyAll();
      if (!hasSuspect && !jobs.isEmpty()) {
        drainUntil = System.nanoTime() + extendEveryNanos;
      }
      if (await(() -> !hasSuspect || held.size() == jobs.size(), drainUntil - System.nanoTime())) {
        return jobs;
      }
      jobs.forEach(job -> finish(job, Outcome.newBuilder().setKind(OutcomeKind.OUTCOME_KIND_RELEASE)));
      return List.of();
    }
  }

  /** A null outcome means that a transaction has settled the job. */
  synchronized void finish(Job job, Outcome.Builder outcome) {
    held.remove(job.getReceipt());
    hasSuspect &= !job.getSuspect();
    if (outcome != null) {
      unsent.add(new NamedOutcome(flotilla.client.Job.nameOf(job), outcome.setReceipt(job.getReceipt()).build()));
    }
    notifyAll();
  }

  /** Waits until all jobs are finished and, within the client's timeout, settled. An interrupt does not end that. */
  void close() {
    synchronized (this) {
      closed = true;
      stop();
    }
    settled.join();
    synchronized (this) {
      if (failure != null) {
        throw failure;
      }
    }
  }

  private boolean mayTake() {
    return !stopped && !taking && !hasSuspect && held.size() < slots;
  }

  /** With the monitor held. False: stopped. An interrupt stops the worker. */
  private boolean await(BooleanSupplier condition, long timeoutNanos) {
    long start = System.nanoTime();
    try {
      for (long leftNanos = timeoutNanos; leftNanos > 0 && !stopped && !condition.getAsBoolean(); ) {
        NANOSECONDS.timedWait(this, leftNanos);
        leftNanos = timeoutNanos - (System.nanoTime() - start);
      }
    } catch (InterruptedException interruption) {
      fail(FlotillaException.interrupted());
    }
    return !stopped;
  }

  private synchronized List<NamedOutcome> takeUnsent() {
    List<NamedOutcome> outcomes = List.copyOf(unsent);
    unsent.clear();
    return outcomes;
  }

  private synchronized void putBack(List<NamedOutcome> outcomes) {
    unsent.addAll(outcomes);
    notifyAll();
  }

  private List<Job> callTake(TakeRequest next, List<NamedOutcome> outcomes) {
    TakeResponse response = null;
    try {
      response = takes.attempt(QueueServiceGrpc.getTakeMethod(), next);
    } catch (FlotillaException permanent) {
      fail(permanent);
    }
    if (response == null) {
      putBack(outcomes);
      return List.of();
    }
    connected = true;
    report(outcomes, response.getResultsList());
    response.getNoticesList().stream().filter(notice -> !notices.contains(notice))
        .forEach(notice -> takes.warn(notice.getMessage()));
    notices = response.getNoticesList();
    return response.getJobsList();
  }

  private void settleUntilClosed() {
    while (awaitSettle()) {
      long start = System.nanoTime();
      List<NamedOutcome> outcomes = takeUnsent();
      List<Outcome> extensions = extensionsDueAt(start);
      if ((!outcomes.isEmpty() || !extensions.isEmpty()) && trySettle(outcomes, extensions) && !extensions.isEmpty()) {
        synchronized (this) {
          extendAt = start + extendEveryNanos;
        }
      }
    }
    List<NamedOutcome> last = takeUnsent();
    if (!last.isEmpty()) {
      SettleResponse response = settles.brokers.call(QueueServiceGrpc.getSettleMethod(), settleRequest(last, List.of()));
      report(last, response.getResultsList());
    }
  }

  /** Waits until a Settle is due. False: closed, and all jobs are finished. */
  private synchronized boolean awaitSettle() {
    while (!closed || !held.isEmpty()) {
      long leftNanos = held.isEmpty() ? Long.MAX_VALUE : extendAt - System.nanoTime();
      if (leftNanos <= 0 || (!unsent.isEmpty() && !mayTake())) {
        return true;
      }
      Brokers.interruptibly(() -> NANOSECONDS.timedWait(this, leftNanos));
    }
    return false;
  }

  private synchronized List<Outcome> extensionsDueAt(long now) {
    Outcome.Builder extension =
        Outcome.newBuilder().setKind(OutcomeKind.OUTCOME_KIND_EXTEND).setLeaseMs(request.getLeaseMs());
    return extendAt - now > 0
        ? List.of() : held.stream().map(receipt -> extension.setReceipt(receipt).build()).toList();
  }

  /** False: try again. */
  private boolean trySettle(List<NamedOutcome> outcomes, List<Outcome> extensions) {
    try {
      SettleResponse response =
          settles.attempt(QueueServiceGrpc.getSettleMethod(), settleRequest(outcomes, extensions));
      if (response == null) {
        putBack(outcomes);
        return false;
      }
      report(outcomes, response.getResultsList());
    } catch (FlotillaException permanent) {
      fail(permanent);
    }
    return true;
  }

  private SettleRequest settleRequest(List<NamedOutcome> outcomes, List<Outcome> extensions) {
    return SettleRequest.newBuilder()
        .setQueue(request.getQueue()).addAllOutcomes(messagesOf(outcomes)).addAllOutcomes(extensions).build();
  }

  /** A stale extension is not logged: the job may have finished meanwhile, and otherwise its outcome is logged. */
  private void report(List<NamedOutcome> outcomes, List<OutcomeResult> results) {
    for (int i = 0; i < Math.min(outcomes.size(), results.size()); ++i) {
      if (results.get(i) == OutcomeResult.OUTCOME_RESULT_STALE) {
        takes.warn("the outcome of job " + outcomes.get(i).job + " is stale; the job may run again");
      }
    }
  }

  private static List<Outcome> messagesOf(List<NamedOutcome> outcomes) {
    return outcomes.stream().map(NamedOutcome::outcome).toList();
  }
}
