package flotilla.client;

import flotilla.v1.QueueOrder;
import flotilla.v1.StartPoint;
import flotilla.v1.TakeRequest;
import java.time.Duration;
import java.time.Instant;
import java.util.List;

/** Options of {@link Flotilla#worker}. */
public final class WorkerOptions {
  /** The outcomes and extensions of all slots fit one call. */
  private static final int PARALLEL_MAX = 1000;

  int parallel = 1;
  private final TakeRequest.Builder request = TakeRequest.newBuilder().setLeaseMs(30_000);

  /** How many handlers run at a time, 1 to 1,000. Default: 1, on the thread of {@link Worker#run}. */
  public WorkerOptions parallel(int count) {
    if (count < 1 || count > PARALLEL_MAX) {
      throw new IllegalArgumentException("parallel is " + count + "; it has to be 1 to " + PARALLEL_MAX);
    }
    parallel = count;
    return this;
  }

  /**
   * How long after a worker's death its jobs are redelivered. Leases are extended in the background. 100 ms to 12
   * hours. Default: 30 s.
   */
  public WorkerOptions lease(Duration time) {
    if (time.compareTo(Duration.ofMillis(100)) < 0 || time.compareTo(Duration.ofHours(12)) > 0) {
      throw new IllegalArgumentException("the lease is " + time + "; it has to be 100 ms to 12 hours");
    }
    request.setLeaseMs(Math.toIntExact(time.toMillis()));
    return this;
  }

  /** The queue starts at the end of topics that are new to it. Default: at their first record. */
  public WorkerOptions fromLatest() {
    request.getStartBuilder().setPoint(StartPoint.START_POINT_LATEST);
    return this;
  }

  /** The queue starts at the first record at or after this time, in topics that are new to it. */
  public WorkerOptions fromTime(Instant time) {
    request.getStartBuilder().setTimestampMs(time.toEpochMilli());
    return this;
  }

  /** One job of a key at a time, in the order of the log. An existing queue must have this order. */
  public WorkerOptions orderByKey() {
    request.getSettingsBuilder().setOrder(QueueOrder.QUEUE_ORDER_KEY);
    return this;
  }

  /** If this worker creates the queue: a job becomes a dead letter when this many attempts have failed. Default: 5. */
  public WorkerOptions deliveriesMax(int count) {
    request.getSettingsBuilder().setDeliveriesMax(count);
    return this;
  }

  /** If this worker creates the queue: the delay before the first retry, which then doubles. Default: 1 s. */
  public WorkerOptions retryDelay(Duration time) {
    request.getSettingsBuilder().setRetryDelayMs(time.toMillis());
    return this;
  }

  /** If this worker creates the queue: the retry delay stops doubling at this. Default: 5 minutes. */
  public WorkerOptions retryDelayMax(Duration time) {
    request.getSettingsBuilder().setRetryDelayMsMax(time.toMillis());
    return this;
  }

  /** If this worker creates the queue: its dead-letter topic. Default: the queue's name followed by ".dead". */
  public WorkerOptions deadLetterTopic(String name) {
    request.getSettingsBuilder().setDeadLetterTopic(name);
    return this;
  }

  /** What all Takes have in common. */
  TakeRequest takeRequest(String queue, List<String> topics) {
    return request.clone().setQueue(queue).addAllTopics(topics).setConcurrent(parallel > 1)
        .setReceiveBytesMax(Brokers.RECEIVE_BYTES_MAX).build();
  }
}
