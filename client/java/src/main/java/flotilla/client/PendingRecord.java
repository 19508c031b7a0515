package flotilla.client;

/** A record from {@code send} until its future is complete. Only the producer's thread changes it. */
final class PendingRecord {
  /** The tag and the length before each record of a batch. */
  private static final int FRAME_BYTES = 8;

  final flotilla.v1.Record message;
  /** The explicit partition, or {@link Partitioner#ANY}. */
  final int partition;
  /** When {@code send} was called, by System.nanoTime. */
  final long since = System.nanoTime();
  final SendFuture<?> future;
  /** The same future if its result is the record's metadata, or null. */
  private final SendFuture<RecordMetadata> withMetadata;
  /** A request with this record has had no response yet, so the record may have been written. */
  boolean inFlight;
  boolean finished;

  PendingRecord(ProducerRecord record, SendFuture<?> future, SendFuture<RecordMetadata> withMetadata) {
    message = Tracing.stamp(record.message);
    partition = record.partition;
    this.future = future;
    this.withMetadata = withMetadata;
  }

  int bytes() {
    return message.getSerializedSize() + FRAME_BYTES;
  }

  /** Has no effect on the future of a record that has timed out. */
  void succeed(String topic, int writtenTo, long offset) {
    finished = true;
    if (withMetadata == null) {
      future.complete(null);
    } else {
      withMetadata.complete(new RecordMetadata(topic, writtenTo, offset));
    }
  }
}
