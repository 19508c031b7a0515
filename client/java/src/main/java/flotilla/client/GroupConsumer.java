package flotilla.client;

import flotilla.v1.CommitRequest;
import flotilla.v1.CommitResponse;
import flotilla.v1.TransactionServiceGrpc;
import java.util.List;

/**
 * A member of a consumer group. It joins when it is first read from.
 *
 * <pre>{@code
 * try (var orders = client.consume("orders", "billing")) {
 *   orders.run(record -> bill(record.valueText()));
 * }
 * }</pre>
 *
 * <p>A record that is not processed is redelivered: in the next loop, or to another member once this one has left.
 *
 * <p>The group's coordinator fetches for the member by default. The member fetches for itself if it has a rebalance
 * callback, a rack or no auto-commit, and from its first {@code commit}, {@code seek}, {@code pause} or {@code assignment} on.
 * That needs feature level 3, and {@link ConsumedRecord#lostDeliveries} is then not counted.
 */
public final class GroupConsumer extends RecordSource {
  private final ConsumeOptions options;
  private final List<String> topics;
  private final String group;

  // Guarded by this.
  private boolean selfFetching;
  /** Null: not in the group. */
  private Member member;
  private boolean leaving;

  GroupConsumer(Brokers brokers, List<String> topics, String group, ConsumeOptions options) {
    super(brokers, "group " + group, options.batchSize());
    this.options = options.copy();
    this.topics = List.copyOf(topics);
    this.group = group;
    selfFetching = options.needsPartitions(brokers.rack);
    brokers.consumers.add(this);
  }

  /**
   * Commits all records returned so far, the current record or batch included, and waits for that. Fails with FENCED
   * if a partition with such records was lost; the other partitions are committed first.
   */
  public synchronized void commit() {
    checkOpen();
    if (member == null) {
      selfFetching = true;
    } else {
      fetchingMember().commit();
    }
  }

  /**
   * Commits the current batch, which is a whole Poll response, together with what the body sends. Whatever the outcome,
   * the next Poll starts at the committed offsets, so a rejected commit or a transient error is only logged.
   */
  <E extends Exception> void transact(Transaction.Body<E> body) throws E {
    CommitRequest.Builder request;
    synchronized (this) {
      if (!(member instanceof PollingMember polling)) {
        return; // closed meanwhile
      }
      request = polling.commitRequest();
    }
    request.addAllWrites(Transaction.collectWrites(body));
    synchronized (this) {
      if (member == null) {
        return; // close did not wait for the body
      }
    }
    try {
      CommitResponse response = calls.brokers.call(TransactionServiceGrpc.getCommitMethod(), request.build());
      if (!response.getCommitted()) {
        calls.warn("a batch was not committed: " + response.getMessage());
      }
    } catch (FlotillaException failure) {
      if (!failure.isTransient() || Thread.currentThread().isInterrupted()) {
        throw failure;
      }
      calls.warn("a commit failed; its batch is redelivered unless it was committed: " + failure.getMessage());
    }
  }

  @Override
  boolean refill(int waitMs) {
    try {
      return member().refill(waitMs);
    } catch (FlotillaException failure) {
      if (member != null && !member.session.hasJoined()) {
        release(); // ends the heartbeat thread
      }
      throw failure;
    }
  }

  @Override
  void requirePartitions() {
    checkOpen();
    fetchingMember().ensureJoined();
  }

  @Override
  void loopWasLeft() {
    records.rewind();
  }

  @Override
  void release() {
    if (member == null || leaving) { // onRevoked may call close
      return;
    }
    leaving = true;
    boolean interrupted = Thread.interrupted(); // executors stop their workers so, and gRPC would make no call
    try {
      member.leave();
    } finally {
      member.session.end();
      member = null;
      records.clear();
      leaving = false;
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  private Member member() {
    if (member == null) {
      var session = new GroupSession(calls, options.firstPoll(group, topics, calls.brokers.rack),
          () -> nanosProcessing() > options.handlingMaxNanos());
      member = selfFetching ? new FetchingMember(session, records, options) : new PollingMember(session, records);
    }
    return member;
  }

  private FetchingMember fetchingMember() {
    if (member() instanceof PollingMember polling) {
      FetchingMember fetching = new FetchingMember(polling.session, records, options);
      fetching.takeOver(polling.processed());
      member = fetching;
      selfFetching = true;
    }
    return (FetchingMember) member;
  }
}
