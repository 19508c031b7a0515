package flotilla.client;

/** Processes a record or a batch of records. It may throw a checked exception of type {@code E}. */
@FunctionalInterface
public interface RecordHandler<T, E extends Exception> {
  /** The records count as processed when this returns. */
  void handle(T records) throws E;
}
