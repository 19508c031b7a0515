package flotilla.client;

import com.google.protobuf.ByteString;
import flotilla.v1.Header;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.List;

/** What to write: {@code ProducerRecord.of("customer-7", "two apples").header("source", "shop")}. Immutable. */
public final class ProducerRecord {
  final flotilla.v1.Record message;
  /** Or {@link Partitioner#ANY}. */
  final int partition;

  private ProducerRecord(flotilla.v1.Record.Builder builder, int partition) {
    message = builder.build();
    this.partition = partition;
  }

  /** Copies the bytes. A null key is none. A null value is a tombstone: it deletes the key in a compacted topic. */
  public static ProducerRecord of(byte[] key, byte[] value) {
    return of(key == null ? null : ByteString.copyFrom(key), value == null ? null : ByteString.copyFrom(value));
  }

  /** The same for text, which becomes UTF-8. */
  public static ProducerRecord of(String key, String value) {
    return of(key == null ? null : ByteString.copyFromUtf8(key), value == null ? null : ByteString.copyFromUtf8(value));
  }

  /** The same for a text key and a binary value, with any number of headers. */
  public static ProducerRecord of(String key, byte[] value, Header... headers) {
    // Java prefers methods without varargs, so of("key", null) and of(null, bytes) are not ambiguous.
    ProducerRecord record = of(key == null ? null : key.getBytes(StandardCharsets.UTF_8), value);
    return headers.length == 0
        ? record : new ProducerRecord(record.message.toBuilder().addAllHeaders(List.of(headers)), Partitioner.ANY);
  }

  private static ProducerRecord of(ByteString key, ByteString value) {
    flotilla.v1.Record.Builder builder = flotilla.v1.Record.newBuilder();
    if (key != null) {
      builder.setKey(key);
    }
    if (value != null) {
      builder.setValue(value);
    }
    return new ProducerRecord(builder, Partitioner.ANY);
  }

  /** This record with one more header. A name may occur several times. */
  public ProducerRecord header(String name, byte[] value) {
    return header(name, ByteString.copyFrom(value));
  }

  /** The same for text, which becomes UTF-8. */
  public ProducerRecord header(String name, String value) {
    return header(name, ByteString.copyFromUtf8(value));
  }

  private ProducerRecord header(String name, ByteString value) {
    return new ProducerRecord(
        message.toBuilder().addHeaders(Header.newBuilder().setKey(name).setValue(value)), partition);
  }

  /** This record with the time when it happened. Default: when it is appended. */
  public ProducerRecord timestamp(Instant time) {
    return new ProducerRecord(message.toBuilder().setTimestampMs(time.toEpochMilli()), partition);
  }

  /** This record with the header with which work queues deliver it no earlier than this time. */
  public ProducerRecord notBefore(Instant time) {
    return header("flotilla-not-before", Long.toString(Math.max(0, time.plusNanos(999_999).toEpochMilli())));
  }

  /** As {@link #notBefore}, counted from now. */
  public ProducerRecord delay(Duration time) {
    return notBefore(Instant.now().plus(time));
  }

  /** This record for one partition, from 0. Default: chosen by the key's hash, as by Kafka's default partitioner. */
  public ProducerRecord partition(int number) {
    if (number < 0) {
      throw new IllegalArgumentException("partition " + number + " is negative; partitions are numbered from 0");
    }
    return new ProducerRecord(message.toBuilder(), number);
  }
}
