package flotilla.client;

import flotilla.v1.PollRequest;
import flotilla.v1.StartPoint;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/** Options of {@link Flotilla#consume}. */
public final class ConsumeOptions {
  /** What brokers take for {@code maxRecords(0)}. */
  private static final int BROKER_MAX_RECORDS = 100;

  boolean autoCommit = true;
  Consumer<List<TopicPartition>> onAssigned;
  Consumer<List<TopicPartition>> onRevoked;
  Consumer<List<TopicPartition>> onLost;
  private PollRequest.Builder request = PollRequest.newBuilder().setSessionMs(30_000).setMaxRecords(500);
  private Duration handlingMax = Duration.ofMinutes(5);

  /** Starts at the end of partitions without a committed offset. Default: at their first record. */
  public ConsumeOptions fromLatest() {
    request.getStartBuilder().setPoint(StartPoint.START_POINT_LATEST);
    return this;
  }

  /** Starts at the first record at or after this time, in partitions without a committed offset. */
  public ConsumeOptions fromTime(Instant time) {
    request.getStartBuilder().setTimestampMs(time.toEpochMilli());
    return this;
  }

  /** The session timeout: how long after its death a member keeps its partitions. 5 s to an hour. Default: 30 s. */
  public ConsumeOptions session(Duration time) {
    request.setSessionMs(Math.toIntExact(time.toMillis()));
    return this;
  }

  /**
   * How long one record or batch may take. One session timeout later its partitions are reassigned. Default: 5 minutes.
   */
  public ConsumeOptions handlingMax(Duration time) {
    handlingMax = time;
    return this;
  }

  /** The largest batch, and how many records are redelivered when the process is killed. Default: 500. */
  public ConsumeOptions maxRecords(int count) {
    request.setMaxRecords(count);
    return this;
  }

  /**
   * Static membership: the member does not leave the group when it is closed. A consumer that starts with the same name
   * within the session timeout gets its partitions at once, without a rebalance.
   */
  public ConsumeOptions instance(String name) {
    request.setInstance(name);
    return this;
  }

  /** True: processed records are committed. False: only {@link GroupConsumer#commit} commits. Default: true. */
  public ConsumeOptions autoCommit(boolean enabled) {
    autoCommit = enabled;
    return this;
  }

  /**
   * Called before the first record of newly assigned partitions; it may seek. Rebalance callbacks run on the thread
   * that reads or closes the consumer, and what they throw ends that call.
   */
  public ConsumeOptions onAssigned(Consumer<List<TopicPartition>> callback) {
    onAssigned = callback;
    return this;
  }

  /**
   * Called before partitions go to another member, and on leaving. The member still owns them, so it may commit. That
   * commits processed records only.
   */
  public ConsumeOptions onRevoked(Consumer<List<TopicPartition>> callback) {
    onRevoked = callback;
    return this;
  }

  /** Called when it is too late to commit: the session has expired, or the offsets were reset. */
  public ConsumeOptions onLost(Consumer<List<TopicPartition>> callback) {
    onLost = callback;
    return this;
  }

  /** Only TransactionService.Commit commits the offsets. */
  ConsumeOptions transactional() {
    request.setTransactional(true);
    return this;
  }

  ConsumeOptions copy() {
    ConsumeOptions copy = new ConsumeOptions().handlingMax(handlingMax).autoCommit(autoCommit)
        .onAssigned(onAssigned).onRevoked(onRevoked).onLost(onLost);
    copy.request = request.clone();
    return copy;
  }

  /** Whether the member has to know its partitions from the start. A transaction commits the token of a Poll. */
  boolean needsPartitions(String rack) {
    return !autoCommit || onAssigned != null || onRevoked != null || onLost != null || (!rack.isEmpty() && !request.getTransactional());
  }

  int batchSize() {
    return request.getMaxRecords() > 0 ? request.getMaxRecords() : BROKER_MAX_RECORDS;
  }

  long handlingMaxNanos() {
    return TimeUnit.NANOSECONDS.convert(handlingMax);
  }

  /** With a new member id. */
  PollRequest firstPoll(String group, List<String> topics, String rack) {
    return request.clone().setGroup(group).addAllTopics(topics).setMember(UUID.randomUUID().toString())
        .setRack(rack).setReceiveBytesMax(Brokers.RECEIVE_BYTES_MAX).build();
  }
}
