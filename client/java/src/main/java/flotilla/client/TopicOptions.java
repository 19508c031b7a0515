package flotilla.client;

import flotilla.v1.CreateTopicRequest;

/** Options of {@link Flotilla#createTopic}. What is not set has the cluster's default. */
public final class TopicOptions {
  final CreateTopicRequest.Builder request = CreateTopicRequest.newBuilder();

  /** The number of partitions. */
  public TopicOptions partitions(int count) {
    request.setPartitionCount(count);
    return this;
  }

  /** The replicas of each partition: 1, 3 or 5. */
  public TopicOptions replicationFactor(int replicas) {
    request.setReplicationFactor(replicas);
    return this;
  }

  /** Keeps the newest record of each key: {@code cleanup=compact}. See {@link Flotilla#compacted}. */
  public TopicOptions compacted() {
    return config("cleanup", "compact");
  }

  /** Sets one entry of the topic's configuration. */
  public TopicOptions config(String name, String value) {
    request.putConfig(name, value);
    return this;
  }
}
