package flotilla.client;

import java.time.Duration;
import java.util.concurrent.TimeUnit;

/** Thrown by a {@link Worker}'s handler: the attempt has failed, and the next one is after a given delay. */
public final class RetryAfterException extends RuntimeException {
  private static final long serialVersionUID = 1;
  private static final long DELAY_MS_MAX = TimeUnit.DAYS.toMillis(30);

  final long delayMs;

  /** The delay is at most 30 days. After the last attempt, the dead letter has the message. */
  public RetryAfterException(Duration delay, String message) {
    super(message);
    delayMs = Math.clamp(TimeUnit.MILLISECONDS.convert(delay), 0, DELAY_MS_MAX);
  }
}
