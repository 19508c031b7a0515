package flotilla.client;

import flotilla.v1.TopicRef;

/** How far an assigned partition has been read. Each offset is that of the next record. */
final class PartitionState {
  final TopicPartition id;
  /** With the topic's id, so that a recreated topic is not mistaken for this one. */
  final TopicRef topic;
  /** Of the assignment. 0 without a group. */
  final long epoch;
  long fetchOffset;
  long returned;
  long processed;
  long committed;
  boolean paused;
  /** A reader's {@code untilEnd}: everything has been fetched. */
  boolean ended;
  /** FetchedPartition.read_since_ms. */
  long readSinceMs;

  PartitionState(TopicRef topic, int partition, long epoch, long offset) {
    id = new TopicPartition(topic.getName(), partition);
    this.topic = topic;
    this.epoch = epoch;
    fetchOffset = offset;
    returned = offset;
    processed = offset;
    committed = offset;
  }
}
