package flotilla.client;

import flotilla.client.Brokers.Attempts;
import flotilla.v1.ClusterServiceGrpc;
import flotilla.v1.ConsumeServiceGrpc;
import flotilla.v1.FetchedPartition;
import flotilla.v1.GetMetadataRequest;
import flotilla.v1.IsolationLevel;
import flotilla.v1.ListOffsetsRequest;
import flotilla.v1.ListOffsetsResponse;
import flotilla.v1.StartPosition;
import flotilla.v1.SubscribeRequest;
import flotilla.v1.SubscribeResponse;
import flotilla.v1.Topic;
import flotilla.v1.TopicRef;
import java.util.List;
import java.util.stream.IntStream;

/**
 * Reads up to 1,000 partitions of a topic without a group, and commits nothing.
 *
 * <pre>{@code
 * try (var history = client.read("orders", new ReadOptions().untilEnd())) {
 *   history.run(record -> System.out.println(record.valueText()));
 * }
 * }</pre>
 *
 * <p>After a loop was left, the next one continues after the last record that was returned. Reading fails with
 * OFFSET_OUT_OF_RANGE if retention has deleted the next record, and with READ_TOO_LONG if compaction has removed
 * tombstones that the reader has not seen; {@link #seek} recovers from both.
 */
public final class TopicReader extends RecordSource {
  private static final int PARTITIONS_MAX = 1000;

  private final TopicRef topic;
  private final boolean untilEnd;
  private final IsolationLevel isolationLevel;
  private final boolean allPartitions;
  /** Guarded by this. Null: the next refill subscribes at the current positions. */
  private Subscription subscription;

  TopicReader(Brokers brokers, String name, ReadOptions options) {
    super(brokers, "reader of " + name, options.maxRecords);
    untilEnd = options.untilEnd;
    isolationLevel = options.isolationLevel;
    allPartitions = options.partitions.isEmpty();
    var request = GetMetadataRequest.newBuilder().addTopics(TopicRef.newBuilder().setName(name)).build();
    Topic found = brokers.call(ClusterServiceGrpc.getGetMetadataMethod(), request).getTopics(0).getTopic();
    if (found.getReplicationFactor() == 1) {
      brokers.endpoints.readsUnreplicated = true;
    }
    topic = found.getTopic();
    locate(allPartitions ? IntStream.range(0, found.getPartitionCount()).boxed().toList() : options.partitions,
        options.start);
    calls.succeeded();
    brokers.consumers.add(this);
  }

  /** With {@link ReadOptions#untilEnd}: all records have been returned. It tells a caller of {@link #poll} to stop. */
  public synchronized boolean atEnd() {
    return exhausted();
  }

  @Override
  boolean exhausted() {
    return untilEnd && records.buffered.isEmpty()
        && records.partitions.values().stream().allMatch(state -> state.ended);
  }

  @Override
  boolean refill(int waitMs) {
    if (!records.buffered.isEmpty()) {
      return true;
    }
    if (records.partitions.values().stream().noneMatch(TopicReader::isWanted)) {
      calls.sleep(waitMs);
      return false;
    }
    if (subscription != null && calls.brokers.endpoints.inRack().filter(node -> node != subscription.endpoint).isPresent()) {
      release();
    }
    if (subscription == null) {
      Endpoint endpoint = calls.brokers.endpoint(ConsumeServiceGrpc.getSubscribeMethod());
      subscription = calls.untilStopped(() -> new Subscription(endpoint, subscribeRequest()));
    }
    long start = System.nanoTime();
    Endpoint endpoint = subscription.endpoint;
    try {
      SubscribeResponse message = subscription.next(waitMs);
      while (message != null && !accept(message)) {
        message = subscription.next(0);
      }
    } catch (FlotillaException failure) {
      release();
      calls.failed(endpoint, start, failure);
    }
    return true;
  }

  @Override
  void positionsChanged() {
    release();
  }

  @Override
  void loopWasLeft() {
    records.markProcessed();
  }

  @Override
  void release() {
    if (subscription != null) {
      subscription.cancel();
      subscription = null;
    }
  }

  /** Fixes the start offsets once, so that "latest" does not move when the stream is reopened. */
  private void locate(List<Integer> partitions, StartPosition start) {
    ListOffsetsRequest.Builder request = ListOffsetsRequest.newBuilder().setIsolationLevel(isolationLevel);
    partitions.forEach(number -> request.addItemsBuilder().setTopic(topic).setPartition(number).setPosition(start));
    ListOffsetsResponse response = calls.brokers.call(ConsumeServiceGrpc.getListOffsetsMethod(), request.build(),
        Attempts.within(calls.brokers.timeout), TopicReader::throwFirstError);
    for (int i = 0; i < partitions.size(); ++i) {
      stateOf(partitions.get(i)).fetchOffset = response.getResults(i).getOffsets().getOffset();
    }
  }

  private static void throwFirstError(ListOffsetsResponse response) {
    response.getResultsList().forEach(result -> FlotillaException.throwIf(result.hasError(), result.getError()));
  }

  private static boolean isWanted(PartitionState state) {
    return !state.paused && !state.ended;
  }

  private SubscribeRequest subscribeRequest() {
    SubscribeRequest.Builder request = SubscribeRequest.newBuilder().setUntilEnd(untilEnd)
        .setReceiveBytesMax(Brokers.RECEIVE_BYTES_MAX).setCheckReadTime(true).setBriefBatches(true)
        .setIsolationLevel(isolationLevel);
    records.partitions.values().stream().filter(TopicReader::isWanted).forEach(state -> request.addTopicsBuilder()
        .setTopic(topic).addPartitions(state.id.partition()).setReadSinceMs(state.readSinceMs)
        .getStartBuilder().setOffset(state.fetchOffset));
    int named = request.getTopicsCount();
    if (allPartitions && !untilEnd && named == records.partitions.size() && named < PARTITIONS_MAX) {
      request.addTopicsBuilder().setTopic(topic); // for partitions that are added later
    }
    return request.build();
  }

  /** Returns whether the caller has something to act on: records, or the end of a partition. */
  private boolean accept(SubscribeResponse message) {
    if (message.hasPartitionError()) {
      throw new FlotillaException(message.getPartitionError().getError());
    }
    calls.succeeded();
    if (message.hasBatches()) {
      FetchedPartition fetched = message.getBatches();
      PartitionState state = stateOf(fetched.getPartition());
      records.add(state, fetched);
    } else if (message.hasEnded()) {
      stateOf(message.getEnded().getPartition()).ended = true;
    }
    return message.hasEnded() || !records.buffered.isEmpty();
  }

  private PartitionState stateOf(int partition) {
    return records.partitions.computeIfAbsent(
        new TopicPartition(topic.getName(), partition), id -> new PartitionState(topic, partition, 0, 0));
  }
}
