package flotilla.client;

import flotilla.v1.Header;
import flotilla.v1.PolledRecord;
import java.time.Instant;
import java.util.List;

/** A record that was read, and where it is from. */
public sealed class ConsumedRecord permits Job {
  private final PolledRecord polled;
  /** Of the partition that it was fetched from. Null for a record of Poll, Lookup or Scan. */
  PartitionState state;

  ConsumedRecord(PolledRecord polled) {
    this.polled = polled;
  }

  static ConsumedRecord of(flotilla.v1.Record record, TopicPartition partition, long offset, long appendTimestampMs) {
    PolledRecord.Builder polled = PolledRecord.newBuilder().setTopic(partition.topic())
        .setPartition(partition.partition()).setOffset(offset).setAppendTimestampMs(appendTimestampMs);
    if (record.hasKey()) {
      polled.setKey(record.getKey());
    }
    if (record.hasValue()) {
      polled.setValue(record.getValue());
    }
    if (record.hasTimestampMs()) {
      polled.setTimestampMs(record.getTimestampMs());
    }
    if (record.getHeadersCount() > 0) {
      polled.addAllHeaders(record.getHeadersList());
    }
    return new ConsumedRecord(polled.build());
  }

  public String topic() {
    return polled.getTopic();
  }

  public int partition() {
    return polled.getPartition();
  }

  /** Topic and partition, as {@link RecordSource#seek} and {@link RecordSource#pause} take them. */
  public TopicPartition topicPartition() {
    return new TopicPartition(topic(), partition());
  }

  public long offset() {
    return polled.getOffset();
  }

  /** A copy of the key. Null: the record has none. */
  public byte[] key() {
    return polled.hasKey() ? polled.getKey().toByteArray() : null;
  }

  /** The key, read as UTF-8. Null: the record has none. */
  public String keyText() {
    return polled.hasKey() ? polled.getKey().toStringUtf8() : null;
  }

  /** A copy of the value. Null: the key was deleted. */
  public byte[] value() {
    return polled.hasValue() ? polled.getValue().toByteArray() : null;
  }

  /** The value, read as UTF-8. Null: the key was deleted. */
  public String valueText() {
    return polled.hasValue() ? polled.getValue().toStringUtf8() : null;
  }

  public List<Header> headers() {
    return polled.getHeadersList();
  }

  /** When it happened, or when it was appended if the producer did not say. */
  public Instant timestamp() {
    return Instant.ofEpochMilli(polled.hasTimestampMs() ? polled.getTimestampMs() : polled.getAppendTimestampMs());
  }

  /** How often a member died with this record delivered and not committed. Identifies poison records. */
  public int lostDeliveries() {
    return polled.getLostDeliveries();
  }

  /** The record's position: "orders/3@17". */
  @Override
  public String toString() {
    return topic() + "/" + partition() + "@" + offset();
  }
}
