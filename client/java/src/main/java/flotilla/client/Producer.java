package flotilla.client;

import flotilla.v1.Header;
import flotilla.v1.Retry;
import io.grpc.Deadline;
import io.grpc.Status;
import java.util.concurrent.CompletableFuture;

/**
 * Writes records to one topic, each of them once, whichever nodes fail meanwhile. Any thread may use it. Records with
 * the same key keep their order.
 *
 * <p>Futures are completed on the producer's thread. What is chained to them may send, but must not wait.
 *
 * <p>Each failure is reported once. {@link #flush} and {@link #close} skip a failure that the record's future has
 * thrown or has passed to {@code exceptionally}, {@code handle} or {@code whenComplete}.
 */
public final class Producer implements AutoCloseable {
  private final Brokers brokers;
  private final RecordBuffer buffer;
  private final Sender sender;
  private final Thread thread;

  Producer(Brokers brokers, String topic, ProducerOptions options) {
    this.brokers = brokers;
    buffer = new RecordBuffer(topic, options);
    sender = new Sender(brokers, topic, options, buffer);
    thread = Brokers.daemon("producer " + topic, sender);
    thread.start();
    brokers.producers.add(this);
  }

  /** Sends text as UTF-8. The key may be null. */
  public CompletableFuture<Void> send(String key, String value) {
    return send(ProducerRecord.of(key, value));
  }

  /** Sends a copy of the bytes. The key may be null. */
  public CompletableFuture<Void> send(byte[] key, byte[] value) {
    return send(ProducerRecord.of(key, value));
  }

  /** Sends a text key, which may be null, and a copy of the bytes, with any number of headers. */
  public CompletableFuture<Void> send(String key, byte[] value, Header... headers) {
    // Java prefers methods without varargs, so send("key", null) and send(null, bytes) are not ambiguous.
    return send(ProducerRecord.of(key, value, headers));
  }

  /**
   * Returns at once unless the buffer is full. The future completes when a majority has the record on disk, or with a
   * {@link FlotillaException}. Cancelling it does not take the record back.
   */
  public CompletableFuture<Void> send(ProducerRecord record) {
    SendFuture<Void> future = new SendFuture<>();
    enqueue(new PendingRecord(record, future, null));
    return future;
  }

  /** As {@link #send(ProducerRecord)}, and the result has the record's partition and offset. */
  public CompletableFuture<RecordMetadata> produce(ProducerRecord record) {
    SendFuture<RecordMetadata> future = new SendFuture<>();
    enqueue(new PendingRecord(record, future, future));
    return future;
  }

  private void enqueue(PendingRecord entry) {
    if (entry.bytes() > RecordBuffer.BATCH_BYTES_MAX) {
      throw new FlotillaException("RECORD_TOO_LARGE", Status.Code.INVALID_ARGUMENT, Retry.RETRY_NEVER,
          "the record has " + entry.bytes() + " bytes; a request carries " + RecordBuffer.BATCH_BYTES_MAX);
    }
    if (buffer.add(entry, Thread.currentThread() != thread)) {
      sender.wake();
    }
  }

  /** Waits for all records sent before, at most for the delivery timeout. Throws for failures not yet reported. */
  public void flush() {
    flush(Brokers.after(Brokers.FOREVER));
  }

  void flush(Deadline end) {
    buffer.reportFailures(awaitDelivery(end));
  }

  /** Returns how many records are still pending at the deadline. */
  long awaitDelivery(Deadline end) {
    if (Thread.currentThread() == thread) {
      throw new IllegalStateException("a record's callback would wait for itself; chain it with an ...Async method");
    }
    long records = buffer.hurry();
    sender.wake();
    return buffer.awaitSettled(records, end);
  }

  /** Takes no more records, and flushes. */
  @Override
  public void close() {
    buffer.close();
    try {
      flush();
    } finally {
      if (buffer.isFinished()) {
        brokers.producers.remove(this);
      }
    }
  }
}
