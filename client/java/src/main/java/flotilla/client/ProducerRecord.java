package flotilla.client;

import com.google.protobuf.ByteString;
import flotilla.v1.Header;
import java.time.Instant;

/** What to write: {@code ProducerRecord.of("customer-7", "two apples").header("source", "shop")}. Immutable. */
public final class ProducerRecord {
  final flotilla.v1.Record message;

  private ProducerRecord(flotilla.v1.Record.Builder builder) {
    message = builder.build();
  }

  /** Copies the bytes. A null key is none. A null value deletes the key, in topics that keep keys. */
  public static ProducerRecord of(byte[] key, byte[] value) {
    return of(key == null ? null : ByteString.copyFrom(key), value == null ? null : ByteString.copyFrom(value));
  }

  /** The same for text, which becomes UTF-8. */
  public static ProducerRecord of(String key, String value) {
    return of(key == null ? null : ByteString.copyFromUtf8(key), value == null ? null : ByteString.copyFromUtf8(value));
  }

  private static ProducerRecord of(ByteString key, ByteString value) {
    flotilla.v1.Record.Builder builder = flotilla.v1.Record.newBuilder();
    if (key != null) {
      builder.setKey(key);
    }
    if (value != null) {
      builder.setValue(value);
    }
    return new ProducerRecord(builder);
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
    return new ProducerRecord(message.toBuilder().addHeaders(Header.newBuilder().setKey(name).setValue(value)));
  }

  /** This record with the time when it happened. Default: when it is appended. */
  public ProducerRecord timestamp(Instant time) {
    return new ProducerRecord(message.toBuilder().setTimestampMs(time.toEpochMilli()));
  }
}
