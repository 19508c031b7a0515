package flotilla.client;

import flotilla.v1.Header;
import flotilla.v1.ProduceItem;
import flotilla.v1.ProduceRequest;
import flotilla.v1.Retry;
import flotilla.v1.TopicRef;
import io.grpc.Status;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;

/**
 * Buffers records that are committed together or not at all. It is valid until the body that received it returns. Any
 * thread may use it.
 */
public final class Transaction {
  /** A Commit has at most 8 MiB, including the group's token. */
  private static final int BYTES_MAX = (8 << 20) - (64 << 10);
  private static final int ITEMS_MAX = 1000;
  private static final int RECORD_FRAMING_BYTES = 5;
  /** Of an item and its request, without the topic's name. */
  private static final int ITEM_FRAMING_BYTES = 40;

  // Guarded by this.
  /** By topic and explicit partition, or {@link Partitioner#ANY}. */
  private final Map<TopicPartition, List<flotilla.v1.Record>> items = new LinkedHashMap<>();
  private long bytes;
  private boolean ended;
  /** The first failure of {@code send}, or null. */
  private RuntimeException failure;

  /** The body of {@link Flotilla#transact}. It may throw a checked exception of type {@code E}. */
  @FunctionalInterface
  public interface Body<E extends Exception> {
    /** The transaction is committed when this returns. */
    void run(Transaction transaction) throws E;
  }

  /** The body of {@link Flotilla#process}. It may throw a checked exception of type {@code E}. */
  @FunctionalInterface
  public interface BatchBody<E extends Exception> {
    /** The transaction and the batch's offsets are committed when this returns. */
    void run(List<ConsumedRecord> batch, Transaction transaction) throws E;
  }

  private Transaction() {}

  /** Sends text as UTF-8. The key may be null. */
  public void send(String topic, String key, String value) {
    send(topic, ProducerRecord.of(key, value));
  }

  /** Sends a copy of the bytes. The key may be null. */
  public void send(String topic, byte[] key, byte[] value) {
    send(topic, ProducerRecord.of(key, value));
  }

  /** Sends a text key, which may be null, and a copy of the bytes, with any number of headers. */
  public void send(String topic, String key, byte[] value, Header... headers) {
    send(topic, ProducerRecord.of(key, value, headers));
  }

  /**
   * Buffers the record until the commit. Fails with LIMIT_EXCEEDED beyond 8 MiB, or beyond 1,000 topics and explicit
   * partitions. After a failure the transaction cannot be committed, even if the body catches the exception.
   */
  public synchronized void send(String topic, ProducerRecord record) {
    if (ended) {
      throw new FlotillaException("TRANSACTION_ENDED", Status.Code.FAILED_PRECONDITION, Retry.RETRY_NEVER,
          "the transaction has ended; send before its body returns");
    }
    throwIfFailed();
    try {
      add(topic, record);
    } catch (RuntimeException thrown) {
      failure = thrown;
      throw thrown;
    }
  }

  private void add(String topic, ProducerRecord record) {
    TopicPartition destination = new TopicPartition(Objects.requireNonNull(topic, "the topic"), record.partition);
    flotilla.v1.Record message = Tracing.stamp(record.message);
    boolean isNew = !items.containsKey(destination);
    long size = bytes + message.getSerializedSize() + RECORD_FRAMING_BYTES
        + (isNew ? topic.length() + ITEM_FRAMING_BYTES : 0);
    if (size > BYTES_MAX || (isNew && items.size() == ITEMS_MAX)) {
      throw new FlotillaException("LIMIT_EXCEEDED", Status.Code.INVALID_ARGUMENT, Retry.RETRY_NEVER,
          "a transaction holds at most 8 MiB, and 1000 topics and explicit partitions; send less in each, or lower "
              + "maxRecords");
    }
    items.computeIfAbsent(destination, _ -> new ArrayList<>()).add(message);
    bytes = size;
  }

  /** Runs the body in a new transaction, and returns what it has sent. Throws if a send has failed. */
  static <E extends Exception> List<ProduceRequest> collectWrites(Body<E> body) throws E {
    Transaction transaction = new Transaction();
    try {
      body.run(transaction);
    } finally {
      transaction.end();
    }
    transaction.throwIfFailed();
    return transaction.items.entrySet().stream().map(item -> writeOf(item.getKey(), item.getValue())).toList();
  }

  private synchronized void throwIfFailed() {
    if (failure != null) {
      throw failure;
    }
  }

  private synchronized void end() {
    ended = true;
  }

  private static ProduceRequest writeOf(TopicPartition destination, List<flotilla.v1.Record> records) {
    ProduceItem.Builder item = ProduceItem.newBuilder();
    item.getBatchBuilder().getRecordsBuilder().addAllRecords(records);
    if (destination.partition() != Partitioner.ANY) {
      item.setPartition(destination.partition());
    }
    TopicRef topic = TopicRef.newBuilder().setName(destination.topic()).build();
    return ProduceRequest.newBuilder().setTopic(topic).addItems(item).build();
  }
}
