package flotilla.client;

import flotilla.v1.CommitRequest;
import flotilla.v1.CommitResponse;
import flotilla.v1.ProduceRequest;
import flotilla.v1.Retry;
import flotilla.v1.TransactionServiceGrpc;
import io.grpc.Status;
import java.util.Deque;
import java.util.List;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.ConcurrentLinkedDeque;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;

/** Commits transactions without a group. A transactional id and a sequence make the retries idempotent. */
final class AtomicWriter {
  private final Brokers brokers;
  /** Generated ids without a commit in flight. They are reused, because the coordinator remembers each for days. */
  private final Deque<String> idleIds = new ConcurrentLinkedDeque<>();
  private final AtomicLong sequence = new AtomicLong();

  AtomicWriter(Brokers brokers) {
    this.brokers = brokers;
  }

  /** With a generated transactional id. */
  void commit(List<ProduceRequest> writes) {
    String id = Objects.requireNonNullElseGet(idleIds.poll(), () -> "atomic-" + UUID.randomUUID());
    try {
      commit(id, writes);
    } finally {
      idleIds.push(id);
    }
  }

  void commit(String transactionalId, List<ProduceRequest> writes) {
    if (writes.isEmpty()) {
      return;
    }
    CommitRequest request = CommitRequest.newBuilder()
        .addAllWrites(writes).setTransactionalId(transactionalId).setSequence(nextSequence()).build();
    CommitResponse response;
    try {
      response = brokers.call(TransactionServiceGrpc.getCommitMethod(), request);
    } catch (FlotillaException failure) {
      throw failure.isTransient()
          ? failure.prefixed("the transaction may or may not be committed: ", Retry.RETRY_IF_IDEMPOTENT) : failure;
    }
    if (!response.getCommitted()) {
      throw new FlotillaException("FENCED", Status.Code.FAILED_PRECONDITION, Retry.RETRY_NEVER,
          "the transaction was not committed: " + response.getMessage());
    }
  }

  /** Follows the clock, so that it also grows across restarts of a program with a fixed transactional id. */
  private long nextSequence() {
    long nowMicros = TimeUnit.MILLISECONDS.toMicros(System.currentTimeMillis());
    return sequence.updateAndGet(last -> Math.max(last + 1, nowMicros));
  }
}
