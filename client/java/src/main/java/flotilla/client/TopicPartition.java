package flotilla.client;

/** One partition of a topic. Partitions are numbered from 0. */
public record TopicPartition(String topic, int partition) {
  /** As in "orders/3". */
  @Override
  public String toString() {
    return topic + "/" + partition;
  }
}
