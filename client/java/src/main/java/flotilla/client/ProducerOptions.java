package flotilla.client;

import flotilla.v1.Fence;
import java.time.Duration;
import java.util.Objects;

/** Options of {@link Flotilla#producer}. */
public final class ProducerOptions {
  Duration linger = Duration.ofMillis(2);
  int batchBytes = 1 << 20;
  long bufferBytes = 32 << 20;
  Duration deliveryTimeout = Duration.ofMinutes(2);
  Compression compression = Compression.NONE;
  Fence fence;

  /** How long a record waits for others while there are too few for a batch. Default: 2 ms. */
  public ProducerOptions linger(Duration time) {
    linger = time;
    return this;
  }

  /** The size of a full batch. Default: 1 MiB. More than 8 MiB is taken as 8 MiB. */
  public ProducerOptions batchBytes(int bytes) {
    batchBytes = bytes;
    return this;
  }

  /** Memory for records that are not written yet; {@code send} waits while it is used up. Default: 32 MiB. */
  public ProducerOptions bufferBytes(long bytes) {
    bufferBytes = bytes;
    return this;
  }

  /** A record fails if it is not written this long after {@code send}. Bounds flush and close. Default: 2 minutes. */
  public ProducerOptions deliveryTimeout(Duration time) {
    deliveryTimeout = time;
    return this;
  }

  /** Compresses each batch. Larger batches compress better: raise {@link #linger} too. Default: none. */
  public ProducerOptions compression(Compression codec) {
    compression = Objects.requireNonNull(codec, "the codec");
    return this;
  }

  /** Writes under this lock: the records of earlier holders fail with LOCK_FENCED once the producer is made. */
  public ProducerOptions fence(HeldLock lock) {
    fence = lock.fence();
    return this;
  }
}
