package flotilla.client;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import io.grpc.Deadline;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** A producer's records from {@code send} until they are settled: all that its callers and its thread share. */
final class RecordBuffer {
  /** A request has 8 MiB. */
  static final int BATCH_BYTES_MAX = (8 << 20) - 4096;
  /** The memory overhead of a buffered record. */
  private static final int OVERHEAD_BYTES = 256;
  /** What the up to 1,000 items of a request take beside their records. */
  private static final int ITEM_HEADERS_BYTES = 64 << 10;

  private final String topic;
  private final long lingerNanos;
  private final int batchBytes;
  private final long bufferBytes;
  private final long timeoutNanos;
  /** The records that wait for a batch. */
  private final Deque<PendingRecord> queue = new ArrayDeque<>();
  /** All records from the oldest unfinished one on, queued or in flight, in the order of {@code send}. */
  private final Deque<PendingRecord> unsettled = new ArrayDeque<>();
  /** The failures since the last flush, by reason. */
  private final Map<String, SendFuture.Failures> failures = new LinkedHashMap<>();
  private long queuedBytes;
  private long usedBytes;
  private long added;
  private long settled;
  /** Records up to this count, over the producer's lifetime, do not linger. */
  private long hurried;
  private boolean closed;

  RecordBuffer(String topic, ProducerOptions options) {
    this.topic = topic;
    timeoutNanos = NANOSECONDS.convert(options.deliveryTimeout);
    lingerNanos = Math.min(options.linger.toNanos(), timeoutNanos / 2);
    batchBytes = Math.min(options.batchBytes, BATCH_BYTES_MAX - ITEM_HEADERS_BYTES);
    bufferBytes = options.bufferBytes;
  }

  /** Returns whether the next batch is due earlier than it was. */
  synchronized boolean add(PendingRecord entry, boolean waitForRoom) {
    while (waitForRoom && !closed && usedBytes > 0 && usedBytes + entry.bytes() + OVERHEAD_BYTES > bufferBytes) {
      Brokers.interruptibly(this::wait);
    }
    if (closed) {
      throw FlotillaException.closed("producer");
    }
    boolean wasFull = queuedBytes >= batchBytes;
    queue.add(entry);
    unsettled.add(entry);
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

  /** The records of the next batch. */
  synchronized List<PendingRecord> take() {
    List<PendingRecord> batch = new ArrayList<>();
    int bytes = 0;
    while (!queue.isEmpty() && (batch.isEmpty() || bytes + queue.getFirst().bytes() <= batchBytes)) {
      PendingRecord entry = queue.removeFirst();
      queuedBytes -= entry.bytes();
      if (!entry.finished) {
        bytes += entry.bytes();
        batch.add(entry);
      }
    }
    return batch;
  }

  /** Puts records that were taken back at the head of the queue. They are due at once. */
  synchronized void requeue(List<PendingRecord> entries) {
    for (int i = entries.size() - 1; i >= 0; --i) {
      queue.addFirst(entries.get(i));
      queuedBytes += entries.get(i).bytes();
    }
    hurried = added;
  }

  /** Zero or less: the delivery timeout of the oldest record has expired. */
  synchronized long nanosUntilExpiry() {
    return unsettled.isEmpty() ? Long.MAX_VALUE : timeoutNanos - (System.nanoTime() - unsettled.getFirst().since);
  }

  /** The oldest records, as far as their delivery timeout has expired. */
  synchronized List<PendingRecord> expired() {
    long now = System.nanoTime();
    return unsettled.stream().takeWhile(entry -> now - entry.since >= timeoutNanos).toList();
  }

  /** Fails a record unless it is finished. The next flush reports the failure unless the future does. */
  void fail(PendingRecord entry, FlotillaException failure) {
    if (entry.finished) {
      return;
    }
    entry.finished = true;
    synchronized (this) {
      entry.future.countIn(failures.computeIfAbsent(failure.reason(), reason -> new SendFuture.Failures(failure)));
    }
    entry.future.completeExceptionally(failure);
  }

  /** Frees the oldest records, as far as they are finished. */
  synchronized void settle() {
    while (!unsettled.isEmpty() && unsettled.getFirst().finished) {
      usedBytes -= unsettled.removeFirst().bytes() + OVERHEAD_BYTES;
      ++settled;
    }
    while (!queue.isEmpty() && queue.getFirst().finished) {
      queuedBytes -= queue.removeFirst().bytes();
    }
    notifyAll();
  }

  /** Makes all records due. Returns how many there have been. */
  synchronized long hurry() {
    hurried = added;
    return added;
  }

  /** Waits until so many records are settled. Returns how many of them are unfinished at the deadline. */
  synchronized long awaitSettled(long records, Deadline end) {
    while (settled < records && !end.isExpired()) {
      Brokers.interruptibly(() -> NANOSECONDS.timedWait(this, end.timeRemaining(NANOSECONDS)));
    }
    return unsettled.stream().limit(Math.max(0, records - settled)).filter(entry -> !entry.finished).count();
  }

  /** Throws if there are unfinished records, or failures that nobody has seen. */
  synchronized void reportFailures(long unfinished) {
    long missing = unfinished;
    FlotillaException why = null;
    for (SendFuture.Failures group : failures.values()) {
      long unseen = group.unseen().get();
      missing += unseen;
      if (why == null && unseen > 0) {
        why = group.first();
      }
    }
    failures.clear();
    if (missing > 0) {
      why = why == null ? Brokers.noResponse() : why;
      throw why.prefixed(missing + " records to '" + topic + "' were not written: ", why.retry());
    }
  }

  synchronized void close() {
    closed = true;
    notifyAll();
  }

  synchronized boolean isFinished() {
    return closed && settled == added;
  }
}
