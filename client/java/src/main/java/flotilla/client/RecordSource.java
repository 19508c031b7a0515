package flotilla.client;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import io.grpc.Deadline;
import java.time.Duration;
import java.util.Arrays;
import java.util.Collection;
import java.util.Iterator;
import java.util.List;
import java.util.NoSuchElementException;
import java.util.function.Consumer;
import java.util.function.Supplier;

/**
 * What a {@link GroupConsumer} and a {@link TopicReader} have in common. One thread reads; any thread may stop or close
 * it. Once it has reached the cluster it waits out any outage.
 *
 * <p>A record counts as processed when its handler returns, when a {@code for} loop asks for the next record, or when
 * {@link #poll} is called again.
 */
public abstract sealed class RecordSource implements Iterable<ConsumedRecord>, AutoCloseable
    permits GroupConsumer, TopicReader {
  /** How long {@link #close} and {@link Flotilla#close} wait for a running handler. */
  static final Duration HANDLER_TIMEOUT = Duration.ofSeconds(30);
  private static final int WAIT_MS_MAX = 2000;

  final LoopCalls calls;
  final FetchBuffer records = new FetchBuffer();
  final int maxRecords;
  /** The thread that waits for records or runs a rebalance callback, or null. It holds the monitor. */
  private volatile Thread fetching;
  /** When the caller last had the control back, by System.nanoTime. */
  private volatile long returnedAt = System.nanoTime();

  // Guarded by this.
  /** Who got the current records: an iterator, a {@link HandlerLoop}, or this object for {@link #poll}. */
  private Object loop;
  /** The thread that is processing records, or null. */
  private Thread processing;
  private Runnable leaveTrace = Tracing.NOTHING;
  private boolean closed;

  /** Identifies one call of {@link #run} or {@link #runBatches}. */
  private static final class HandlerLoop {}

  RecordSource(Brokers brokers, String who, int maxRecords) {
    calls = new LoopCalls(brokers, who);
    this.maxRecords = maxRecords;
  }

  /**
   * Passes each record to the handler until {@link #stop}. If the handler throws, a consumer commits the records before
   * that one and leaves its group at once; running it again rejoins.
   */
  public final <E extends Exception> void run(RecordHandler<ConsumedRecord, E> handler) throws E {
    runLoop(this::takeTraced, handler);
  }

  /** As {@link #run}, with the non-empty batches of {@link #poll}. */
  public final <E extends Exception> void runBatches(RecordHandler<List<ConsumedRecord>, E> handler) throws E {
    runLoop(this::takeBatch, handler);
  }

  /** The same as {@link #run}. */
  @Override
  public final void forEach(Consumer<? super ConsumedRecord> action) {
    run(action::accept);
  }

  /**
   * Up to {@code maxRecords} records, as soon as there are any. Empty after the timeout, which a call in flight may
   * overrun, and if {@link #stop} ends the wait. The batch is processed at the next poll; {@link #close} does not
   * commit it. Fails with CLOSED if it is called after {@link #stop} or {@link #close}.
   */
  public final List<ConsumedRecord> poll(Duration timeout) {
    boolean stopped = calls.isStopped();
    var batch = next(this, Brokers.after(timeout), this::takeBatch); // marks the previous batch as processed
    if (stopped) {
      throw FlotillaException.closed("consumer");
    }
    return batch == null ? List.of() : batch;
  }

  /**
   * Waits for records until {@link #stop}. An iterator cannot tell that its loop was left, so a consumer keeps its
   * partitions until it is closed: use try-with-resources, or {@link #run}. A consumer returns the record at which a
   * loop was left again.
   */
  @Override
  public final Iterator<ConsumedRecord> iterator() {
    return new Iterator<>() {
      private ConsumedRecord ready;

      @Override
      public boolean hasNext() {
        if (ready == null) {
          synchronized (RecordSource.this) {
            ready = advance(this, null) ? records.buffered.getFirst() : null;
          }
        }
        return ready != null;
      }

      @Override
      public ConsumedRecord next() {
        if (!hasNext()) {
          throw new NoSuchElementException("the consumer is stopped");
        }
        ConsumedRecord record = ready;
        ready = null;
        synchronized (RecordSource.this) {
          return records.buffered.peekFirst() == record ? takeTraced() : record;
        }
      }
    };
  }

  /** The partitions that are assigned now, by topic and number. */
  public final synchronized List<TopicPartition> assignment() {
    requirePartitions();
    return List.copyOf(records.partitions.keySet());
  }

  /**
   * The partition's next record is the one at this offset. A group's committed offset never moves back. Fails with
   * PARTITION_NOT_FOUND if the partition is not assigned.
   */
  public final synchronized void seek(TopicPartition partition, long offset) {
    if (offset < 0) {
      throw new IllegalArgumentException("offset " + offset + " is negative; offsets count from 0");
    }
    records.seek(assigned(List.of(partition)).getFirst(), offset);
    positionsChanged();
  }

  /**
   * Returns no record of these partitions until {@link #resume}, and skips none. A partition that a rebalance takes
   * away is no longer paused. Fails with PARTITION_NOT_FOUND if a partition is not assigned.
   */
  public final synchronized void pause(Collection<TopicPartition> partitions) {
    assigned(partitions).forEach(records::pause);
    positionsChanged();
  }

  /** Undoes {@link #pause}. */
  public final synchronized void resume(Collection<TopicPartition> partitions) {
    assigned(partitions).forEach(state -> state.paused = false);
    positionsChanged();
  }

  /** Ends the loop when it asks for the next record, or at once if it waits for one. A consumer stays in its group. */
  public final void stop() {
    calls.stop();
  }

  /**
   * Stops, and waits up to 30 seconds for a handler of {@link #run} on another thread. A consumer then commits what
   * was processed, unless auto-commit is off, and leaves its group.
   */
  @Override
  public final void close() {
    stop();
    awaitProcessed(Brokers.after(HANDLER_TIMEOUT), Brokers.after(Duration.ZERO));
    closeNow();
  }

  /** Fetches if nothing is buffered, waiting at most {@code waitMs}. False: no record may be returned yet. */
  abstract boolean refill(int waitMs);

  /** No record will follow. */
  boolean exhausted() {
    return false;
  }

  /** Makes {@code records.partitions} valid. */
  void requirePartitions() {
    checkOpen();
  }

  /** After a seek, a pause or a resume. A consumer needs nothing: its next Fetch reads the positions. */
  void positionsChanged() {}

  /** A new loop begins, and the previous loop has not processed its current records. */
  abstract void loopWasLeft();

  /** Releases what this object holds in the cluster. A later loop acquires it again. */
  abstract void release();

  /** How long the caller has been away from the loop. */
  final long nanosProcessing() {
    return fetching != null ? 0 : System.nanoTime() - returnedAt;
  }

  /** A rebalance callback has called System.exit, so the monitor will never be released. */
  final boolean isExiting() {
    Thread thread = fetching;
    return thread != null && !mayReturn(thread);
  }

  final void checkOpen() {
    if (closed) {
      throw FlotillaException.closed("consumer");
    }
  }

  /**
   * Waits for another thread to process its records. A handler has until {@code handlerEnd}. A thread in a {@code for}
   * loop or after {@link #poll} has until {@code loopEnd}, because it may have left its loop long ago.
   */
  final synchronized void awaitProcessed(Deadline handlerEnd, Deadline loopEnd) {
    Deadline end = loop instanceof HandlerLoop ? handlerEnd : loopEnd;
    Brokers.untilInterrupted(() -> {
      while (processing != null && processing != Thread.currentThread() && !end.isExpired() && mayReturn(processing)) {
        NANOSECONDS.timedWait(this, Math.min(end.timeRemaining(NANOSECONDS), MILLISECONDS.toNanos(100)));
      }
    });
  }

  final synchronized void closeNow() {
    stop();
    endProcessing();
    try {
      release();
    } finally {
      closed = true;
      calls.brokers.consumers.remove(this);
    }
  }

  /** A thread in System.exit waits for the shutdown hooks, so they must not wait for it. */
  private static boolean mayReturn(Thread thread) {
    return thread.isAlive() && Arrays.stream(thread.getStackTrace())
        .noneMatch(frame -> frame.getClassName().equals("java.lang.Runtime") && frame.getMethodName().equals("exit"));
  }

  private List<PartitionState> assigned(Collection<TopicPartition> partitions) {
    requirePartitions();
    return partitions.stream().map(records::assigned).toList();
  }

  private <T, E extends Exception> void runLoop(Supplier<T> take, RecordHandler<T, E> handler) throws E {
    HandlerLoop self = new HandlerLoop();
    try {
      for (T taken = next(self, null, take); taken != null; taken = next(self, null, take)) {
        handler.handle(taken);
      }
    } catch (Throwable failure) {
      abort(failure);
      throw failure;
    }
  }

  /** The next record or batch, or null. */
  private synchronized <T> T next(Object asking, Deadline end, Supplier<T> take) {
    return advance(asking, end) ? take.get() : null;
  }

  private List<ConsumedRecord> takeBatch() {
    while (!records.buffered.isEmpty() && records.current.size() < maxRecords) {
      records.take();
    }
    return List.copyOf(records.current);
  }

  private ConsumedRecord takeTraced() {
    ConsumedRecord record = records.take();
    leaveTrace = Tracing.enter(record.headers());
    return record;
  }

  /** Finishes the current records, and waits until a record is buffered. {@code end} may be null. */
  private boolean advance(Object asking, Deadline end) {
    endProcessing();
    if (asking == loop) {
      records.markProcessed();
    } else if (!records.current.isEmpty()) {
      loopWasLeft();
    }
    loop = asking;
    fetching = Thread.currentThread();
    try {
      while (!calls.isStopped() && !exhausted()) {
        long waitMs = end == null ? WAIT_MS_MAX : Math.clamp(end.timeRemaining(MILLISECONDS), 0, WAIT_MS_MAX);
        if (refill((int) waitMs) && !records.buffered.isEmpty() && !calls.isStopped()) {
          processing = Thread.currentThread();
          return true;
        }
        if (end != null && end.timeRemaining(MILLISECONDS) <= 0) {
          break;
        }
      }
      return false;
    } finally {
      returnedAt = System.nanoTime();
      fetching = null;
    }
  }

  private void endProcessing() {
    leaveTrace.run();
    leaveTrace = Tracing.NOTHING;
    processing = null;
    if (calls.isStopped()) {
      notifyAll();
    }
  }

  private synchronized void abort(Throwable failure) {
    endProcessing();
    try {
      release();
    } catch (RuntimeException second) {
      if (second != failure) {
        failure.addSuppressed(second);
      }
    }
  }
}
