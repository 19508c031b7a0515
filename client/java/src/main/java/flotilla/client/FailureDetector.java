package flotilla.client;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

/**
 * A thread that probes each node at which calls wait. A node has failed if it is silent or isolated while another node,
 * the witness, answers. So a paused client, or one whose own network is down, suspects no node.
 */
record FailureDetector(Endpoints endpoints) implements Runnable {
  private static final long PROBE_INTERVAL_MS = 400;
  private static final long SUSPECT_AFTER_MS = 300;
  private static final long SILENCE_MS = 1000;

  @Override
  public void run() {
    try {
      while (true) {
        Thread.sleep(PROBE_INTERVAL_MS);
        for (Endpoint endpoint : endpoints.usable()) {
          if (endpoint.hasWaitingCalls()) {
            check(endpoint);
          }
        }
      }
    } catch (InterruptedException | FlotillaException closed) {
      // The client is closed.
    }
  }

  private void check(Endpoint endpoint) throws InterruptedException {
    long probedAt = System.nanoTime();
    endpoint.probe(endpoint.channel);
    if (!isSuspect(endpoint, probedAt, SUSPECT_AFTER_MS)) {
      return;
    }
    endpoint.probe(endpoint.spare);
    long suspectedAt = System.nanoTime();
    Endpoint witness = witnessAgainst(endpoint);
    // On a congested link all answers are late, so the node gets twice the time that the witness took.
    long tookMs = (System.nanoTime() - suspectedAt) / 1_000_000;
    if (witness != null && isSuspect(endpoint, probedAt, Math.max(SILENCE_MS - SUSPECT_AFTER_MS - tookMs, tookMs))) {
      endpoints.leave(endpoint, witness);
    }
  }

  /** Waits for a sign of life. An isolated node that still serves calls may have the only replica of their partition. */
  private boolean isSuspect(Endpoint endpoint, long probedAt, long waitMs) throws InterruptedException {
    for (long waitedMs = 0; endpoint.heardAt - probedAt < 0 && waitedMs < waitMs; waitedMs += 20) {
      Thread.sleep(20);
    }
    return endpoint.isolated && !endpoints.readsUnreplicated
        ? probedAt - endpoint.servedAt > MILLISECONDS.toNanos(PROBE_INTERVAL_MS) : endpoint.heardAt - probedAt < 0;
  }

  /** Null: there is none. */
  private Endpoint witnessAgainst(Endpoint suspect) throws InterruptedException {
    List<Endpoint> others = endpoints.usable().stream().filter(other -> other != suspect).toList();
    BlockingQueue<Reply> replies = new LinkedBlockingQueue<>();
    others.forEach(other -> other.probe(other.channel).thenAccept(answered -> replies.add(new Reply(other, answered))));
    for (int received = 0; received < others.size(); ++received) {
      Reply reply = replies.take();
      if (reply.answered && !(suspect.isolated && reply.from.isolated)) {
        return reply.from;
      }
    }
    return null;
  }

  private record Reply(Endpoint from, boolean answered) {}
}
