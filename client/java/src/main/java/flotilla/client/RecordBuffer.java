package flotilla.client;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import flotilla.v1.Retry;
import io.grpc.Deadline;
import io.grpc.Status;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/** A producer's records from {@code send} until they are settled: all that its callers and its thread share. */
final class RecordBuffer {
  /** A request has 8 MiB. */
  static final int BATCH_BYTES_MAX = (8 << 20) - 4096;
  /** What a record takes in memory beside its bytes. */
  private static final int OVERHEAD_BYTES = 256;
  /** The tag and the length before each record of a batch. */
  private static final int FRAME_BYTES = 8;

  private final String topic;
  private final long lingerNanos;
  private final int batchBytes;
  private final long bufferBytes;
  private final Deque<Entry> queue = new ArrayDeque<>();
  private long queuedBytes;
  private long usedBytes;
  private long added;
  private long settled;
  /** So many of all records do not linger. */
  private long hurried;
  private long failed;
  private FlotillaException firstFailure;
  private boolean closed;

  /** A record that waits. {@code since} is a reading of System.nanoTime. */
  record Entry(flotilla.v1.Record message, long since, CompletableFuture<Void> written) {
    int bytes() {
      return message.getSerializedSize() + FRAME_BYTES;
    }

    /** A partition may refuse such a time, and with it the record's neighbours. So the record travels alone. */
    boolean hasOddTime() {
      return message.hasTimestampMs()
          && (message.getTimestampMs() < 0 || message.getTimestampMs() > System.currentTimeMillis() + 60_000);
    }
  }

  RecordBuffer(String topic, ProducerOptions options) {
    this.topic = topic;
    lingerNanos = options.linger.toNanos();
    batchBytes = Math.min(options.batchBytes, BATCH_BYTES_MAX);
    bufferBytes = options.bufferBytes;
  }

  /** Returns whether the next batch is due earlier than it was. */
  synchronized boolean add(Entry entry, boolean waitForRoom) {
    while (waitForRoom && !closed && usedBytes > 0 && usedBytes + entry.bytes() + OVERHEAD_BYTES > bufferBytes) {
      await(Long.MAX_VALUE);
    }
    if (closed) {
      throw FlotillaException.closed("producer");
    }
    boolean wasFull = queuedBytes >= batchBytes;
    queue.add(entry);
    ++added;
    queuedBytes += entry.bytes();
    usedBytes += entry.bytes() + OVERHEAD_BYTES;
    return queue.size() == 1 || (!wasFull && queuedBytes >= batchBytes);
  }

  /** Zero or less: a batch is due. */
  synchronized long nanosUntilDue() {
    if (queue.isEmpty()) {
      return Long.MAX_VALUE;
    }
    boolean urgent = queuedBytes >= batchBytes || added - queue.size() < hurried;
    return urgent ? 0 : lingerNanos - (System.nanoTime() - queue.getFirst().since);
  }

  /** The records of the next batch. There has to be one. */
  synchronized List<Entry> take() {
    List<Entry> batch = new ArrayList<>();
    int bytes = 0;
    do {
      bytes += queue.getFirst().bytes();
      batch.add(queue.removeFirst());
    } while (!queue.isEmpty() && bytes + queue.getFirst().bytes() <= batchBytes
        && !batch.get(0).hasOddTime() && !queue.getFirst().hasOddTime());
    queuedBytes -= bytes;
    return batch;
  }

  /** Notes records that were not written, for the next flush. */
  synchronized void noteFailure(int records, FlotillaException failure) {
    failed += records;
    if (firstFailure == null) {
      firstFailure = failure;
    }
  }

  /** Frees a batch whose futures are complete. Batches are settled in the order in which they were taken. */
  synchronized void settle(List<Entry> batch) {
    settled += batch.size();
    batch.forEach(entry -> usedBytes -= entry.bytes() + OVERHEAD_BYTES);
    notifyAll();
  }

  /** Makes all records due. Returns how many there have been. */
  synchronized long hurry() {
    hurried = added;
    return added;
  }

  /** Waits until so many records are settled. Throws for those that are not in time, and for those that failed. */
  synchronized void awaitSettled(long records, Deadline end) {
    while (settled < records && !end.isExpired()) {
      await(end.timeRemaining(NANOSECONDS));
    }
    long missing = failed + Math.max(0, records - settled);
    if (missing == 0) {
      return;
    }
    FlotillaException why = firstFailure != null ? firstFailure : new FlotillaException(
        "DEADLINE_EXCEEDED", Status.Code.DEADLINE_EXCEEDED, Retry.RETRY_IF_IDEMPOTENT, "no broker answered in time");
    failed = 0;
    firstFailure = null;
    throw why.prefixed(missing + " records to '" + topic + "' were not written: ", why.retry());
  }

  synchronized void close() {
    closed = true;
    notifyAll();
  }

  synchronized boolean isFinished() {
    return closed && settled == added;
  }

  private void await(long nanos) {
    try {
      NANOSECONDS.timedWait(this, nanos);
    } catch (InterruptedException interruption) {
      throw FlotillaException.interrupted();
    }
  }
}
