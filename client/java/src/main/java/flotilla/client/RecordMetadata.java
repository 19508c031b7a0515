package flotilla.client;

/** Where a record was written. */
public record RecordMetadata(String topic, int partition, long offset) {}
