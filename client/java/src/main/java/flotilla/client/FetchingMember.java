package flotilla.client;

import com.google.protobuf.ByteString;
import flotilla.client.Brokers.Attempts;
import flotilla.v1.AssignedPartition;
import flotilla.v1.ClusterServiceGrpc;
import flotilla.v1.CommitOffsetsRequest;
import flotilla.v1.CommitOffsetsResponse;
import flotilla.v1.ConsumeServiceGrpc;
import flotilla.v1.FetchRequest;
import flotilla.v1.FetchResponse;
import flotilla.v1.FetchedPartition;
import flotilla.v1.GetMetadataRequest;
import flotilla.v1.GroupServiceGrpc;
import flotilla.v1.HeldPartition;
import flotilla.v1.JoinGroupRequest;
import flotilla.v1.JoinGroupResponse;
import flotilla.v1.PollRequest;
import flotilla.v1.Retry;
import flotilla.v1.TopicRef;
import io.grpc.Deadline;
import io.grpc.Status;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.ToLongFunction;
import java.util.stream.Stream;

/** A self-fetching member: JoinGroup names its partitions, Fetch reads them, and CommitOffsets commits. */
final class FetchingMember extends Member {
  private static final Duration JOIN_INTERVAL = Duration.ofSeconds(1);
  private static final int FETCH_WAIT_MS_MAX = 500;
  private static final int PARTITION_BACKOFF_MS = 100;
  private static final int PARTITIONS_PER_CALL_MAX = 1000;

  private final LoopCalls calls;
  private final ConsumeOptions options;
  /** Lost partitions that {@code onLost} has not been called for yet. */
  private final List<TopicPartition> unreportedLosses = new ArrayList<>();
  /** Partitions that were lost with returned, uncommitted records. The next {@link #commit} fails for them. */
  private final Set<TopicPartition> fenced = new LinkedHashSet<>();
  private Deadline joinAt = Brokers.after(Duration.ZERO);
  private int fetches;
  private boolean left;

  FetchingMember(GroupSession session, FetchBuffer records, ConsumeOptions options) {
    super(session, records);
    calls = session.calls;
    this.options = options;
  }

  /** Continues the membership of a {@link PollingMember}, after the records that it has returned. */
  void takeOver(List<ConsumedRecord> processed) {
    List<ConsumedRecord> returned = Stream.concat(processed.stream(), records.current.stream()).toList();
    JoinGroupRequest request = joinRequest(0).toBuilder().addAllHeld(heldFor(returned)).build();
    boolean expired = session.hasExpired();
    long start = System.nanoTime();
    session.joining();
    JoinGroupResponse response = calls.brokers.call(
        GroupServiceGrpc.getJoinGroupMethod(), request, Attempts.downloadWithin(calls.brokers.timeout));
    session.responded(start, response.getNoticesList(), response.getPartitionsCount() == 0);
    response.getPartitionsList().forEach(this::assign);
    records.buffered.clear();
    for (ConsumedRecord record : returned) {
      record.state = expired ? null : records.partitions.get(record.topicPartition());
      if (record.state == null) {
        fenced.add(record.topicPartition());
      } else {
        record.state.returned = Math.max(record.state.returned, record.offset() + 1);
        record.state.fetchOffset = record.state.returned;
      }
    }
    records.current.removeIf(record -> record.state == null);
    processed.stream().filter(record -> record.state != null)
        .forEach(record -> record.state.processed = record.offset() + 1);
  }

  /**
   * JoinGroup releases a partition that a rebalance reassigns unless {@code held} names it, and its records could not
   * be committed then. Poll returns neither topic ids nor epochs, but any epoch keeps a partition.
   */
  private List<HeldPartition> heldFor(List<ConsumedRecord> returned) {
    Map<String, Optional<TopicRef>> topics = new HashMap<>();
    List<HeldPartition> held = new ArrayList<>();
    for (TopicPartition id : returned.stream().map(ConsumedRecord::topicPartition).distinct().toList()) {
      topics.computeIfAbsent(id.topic(), this::topicRef).ifPresent(topic ->
          held.add(HeldPartition.newBuilder().setTopic(topic).setPartition(id.partition()).setEpoch(1).build()));
    }
    return held;
  }

  /** With the topic id. Empty after a permanent error, such as for a deleted topic. */
  private Optional<TopicRef> topicRef(String name) {
    var request = GetMetadataRequest.newBuilder().addTopics(TopicRef.newBuilder().setName(name)).build();
    try {
      var response = calls.brokers.call(ClusterServiceGrpc.getGetMetadataMethod(), request);
      return Optional.of(response.getTopics(0).getTopic().getTopic());
    } catch (FlotillaException failure) {
      if (failure.isTransient()) {
        throw failure;
      }
      return Optional.empty();
    }
  }

  /** Joins the group for a seek, a pause or a question about the assignment that comes before the first poll. */
  void ensureJoined() {
    if (!session.hasJoined()) {
      takeOver(List.of());
      notify(options.onAssigned, records.partitions.keySet());
    }
  }

  @Override
  boolean refill(int waitMs) {
    boolean joinIsDue = joinAt.isExpired() || records.partitions.isEmpty() || session.hasExpired();
    boolean commitIsDue = joinIsDue || records.buffered.isEmpty() || records.processedCount >= options.batchSize();
    if (commitIsDue && !autoCommit()) {
      return false;
    }
    reportLosses();
    boolean hadPartitions = !records.partitions.isEmpty();
    if (joinIsDue && !join(hadPartitions ? 0 : Math.min(waitMs, (int) JOIN_INTERVAL.toMillis()))) {
      return false;
    }
    if (records.buffered.isEmpty() && !records.partitions.isEmpty()) {
      fetch(Math.min(waitMs, FETCH_WAIT_MS_MAX));
    }
    return true;
  }

  /** As {@link GroupConsumer#commit}. */
  void commit() {
    Attempts attempts = Attempts.downloadWithin(calls.brokers.timeout);
    commitUpTo(state -> state.returned, request -> commitCall(request, attempts), true);
    if (!fenced.isEmpty()) {
      String message = "the records of " + fenced + " are not committed and will be delivered again: the session has "
          + "expired, the offsets were reset, or a rebalance has taken the partitions away";
      fenced.clear();
      throw new FlotillaException("FENCED", Status.Code.FAILED_PRECONDITION, Retry.RETRY_NEVER, message);
    }
  }

  @Override
  void leave() {
    left = true;
    if (!session.hasJoined()) {
      return;
    }
    records.rewind(); // a commit in onRevoked must not include the records whose handler has failed
    boolean reachable = commitOnLeaving();
    try {
      reportLosses();
      notify(options.onRevoked, records.partitions.keySet());
    } finally {
      try {
        if (reachable && !session.isStatic()) {
          session.leaveGroup(ByteString.EMPTY);
        }
      } catch (FlotillaException failure) {
        session.leavingFailed(failure);
      }
    }
  }

  /** Returns false if no node has responded. */
  private boolean commitOnLeaving() {
    try {
      if (options.autoCommit) {
        commitUpTo(state -> state.processed, request -> commitCall(request, GroupSession.LEAVING), false);
      }
      return true;
    } catch (FlotillaException failure) {
      session.leavingFailed(failure);
      return !failure.isTransient();
    }
  }

  /** Follows the group's assignment. Returns false if it has to be called again before any record is returned. */
  private boolean join(int waitMs) {
    if (left) { // by a callback
      return false;
    }
    long start = System.nanoTime();
    session.joining();
    JoinGroupResponse response = calls.attempt(GroupServiceGrpc.getJoinGroupMethod(), joinRequest(waitMs));
    if (response == null) {
      session.unanswered();
      return false;
    }
    session.responded(start, response.getNoticesList(), response.getPartitionsCount() == 0);
    Map<TopicPartition, AssignedPartition> rows = new HashMap<>();
    response.getPartitionsList().forEach(row -> rows.put(idOf(row), row));
    List<PartitionState> revoked = new ArrayList<>();
    for (PartitionState state : List.copyOf(records.partitions.values())) {
      AssignedPartition row = rows.get(state.id);
      if (row == null || row.getEpoch() != state.epoch) {
        lose(state, !options.autoCommit);
      } else if (row.getRevoked()) {
        revoked.add(state);
      }
    }
    reportLosses();
    if (!revoked.isEmpty()) {
      revoke(revoked);
      return false; // the next JoinGroup releases them
    }
    List<TopicPartition> assigned = response.getPartitionsList().stream()
        .filter(row -> !left && !row.getRevoked() && !records.partitions.containsKey(idOf(row)))
        .map(this::assign).toList();
    joinAt = Brokers.after(JOIN_INTERVAL);
    notify(options.onAssigned, assigned);
    return true;
  }

  private JoinGroupRequest joinRequest(int waitMs) {
    PollRequest settings = session.settings;
    JoinGroupRequest.Builder request = JoinGroupRequest.newBuilder()
        .setGroup(settings.getGroup()).addAllTopics(settings.getTopicsList()).setMember(settings.getMember())
        .setInstance(settings.getInstance()).setSessionMs(settings.getSessionMs()).setStart(settings.getStart())
        .setRack(settings.getRack()).setMaxWaitMs(waitMs);
    for (PartitionState state : records.partitions.values()) {
      request.addHeldBuilder().setTopic(state.topic).setPartition(state.id.partition()).setEpoch(state.epoch);
    }
    return request.build();
  }

  private static TopicPartition idOf(AssignedPartition row) {
    return new TopicPartition(row.getTopic().getName(), row.getPartition());
  }

  private TopicPartition assign(AssignedPartition row) {
    PartitionState state = new PartitionState(row.getTopic(), row.getPartition(), row.getEpoch(), row.getOffset());
    records.partitions.put(state.id, state);
    return state.id;
  }

  /** {@link #refill} has auto-committed just before JoinGroup. */
  private void revoke(List<PartitionState> revoked) {
    joinAt = Brokers.after(Duration.ZERO);
    try {
      notify(options.onRevoked, revoked.stream().filter(state -> !left).map(state -> state.id).toList());
    } finally {
      revoked.forEach(records::remove);
    }
  }

  private void lose(PartitionState state, boolean failNextCommit) {
    records.remove(state);
    unreportedLosses.add(state.id);
    joinAt = Brokers.after(Duration.ZERO);
    if (failNextCommit && state.returned > state.committed) {
      fenced.add(state.id);
    }
  }

  private void reportLosses() {
    List<TopicPartition> lost = List.copyOf(unreportedLosses);
    unreportedLosses.clear();
    notify(options.onLost, lost);
  }

  private static void notify(Consumer<List<TopicPartition>> callback, Collection<TopicPartition> partitions) {
    if (callback != null && !partitions.isEmpty()) {
      callback.accept(List.copyOf(partitions));
    }
  }

  /** Returns false after a transient error. */
  private boolean autoCommit() {
    if (options.autoCommit && !commitUpTo(state -> state.processed,
        request -> calls.attempt(GroupServiceGrpc.getCommitOffsetsMethod(), request), false)) {
      return false;
    }
    records.processedCount = 0;
    return true;
  }

  /** Returns false as soon as {@code call} returns null. */
  private boolean commitUpTo(ToLongFunction<PartitionState> offset,
      Function<CommitOffsetsRequest, CommitOffsetsResponse> call, boolean explicit) {
    while (true) {
      List<PartitionState> due = records.partitions.values().stream()
          .filter(state -> offset.applyAsLong(state) > state.committed).limit(PARTITIONS_PER_CALL_MAX).toList();
      if (due.isEmpty()) {
        return true;
      }
      CommitOffsetsRequest.Builder request = CommitOffsetsRequest.newBuilder()
          .setGroup(session.settings.getGroup()).setMember(session.settings.getMember());
      due.forEach(state -> request.addOffsetsBuilder().setTopic(state.topic).setPartition(state.id.partition())
          .setEpoch(state.epoch).setOffset(offset.applyAsLong(state)));
      try {
        if (call.apply(request.build()) == null) {
          return false;
        }
        due.forEach(state -> state.committed = offset.applyAsLong(state));
      } catch (FlotillaException failure) {
        // A commit is all or nothing, so it is repeated without the partitions that are lost.
        List<PartitionState> lost = due.stream().filter(state -> isLostBy(failure, state)).toList();
        if (lost.isEmpty()) {
          throw failure;
        }
        lost.forEach(state -> lose(state, explicit));
      }
    }
  }

  private static boolean isLostBy(FlotillaException failure, PartitionState state) {
    Map<String, String> named = failure.metadata();
    boolean ofTopic = state.id.topic().equals(named.get("topic"));
    return switch (failure.reason()) {
      case "FENCED" -> ofTopic && String.valueOf(state.id.partition()).equals(named.get("partition"));
      case "TOPIC_NOT_FOUND" -> ofTopic || state.topic.getTopicId().equals(named.get("topic_id"));
      default -> false;
    };
  }

  private CommitOffsetsResponse commitCall(CommitOffsetsRequest request, Attempts attempts) {
    return calls.brokers.call(GroupServiceGrpc.getCommitOffsetsMethod(), request, attempts);
  }

  private void fetch(int waitMs) {
    List<PartitionState> wanted = new ArrayList<>(records.partitions.values());
    wanted.removeIf(state -> state.paused);
    if (wanted.isEmpty()) {
      calls.sleep(waitMs);
      return;
    }
    Collections.rotate(wanted, -++fetches); // a response is filled in order, and no partition may starve
    FetchRequest.Builder request = FetchRequest.newBuilder()
        .setMaxWaitMs(waitMs).setReceiveBytesMax(Brokers.RECEIVE_BYTES_MAX).setBriefBatches(true);
    wanted.stream().limit(PARTITIONS_PER_CALL_MAX).forEach(state -> request.addPartitionsBuilder()
        .setTopic(state.topic).setPartition(state.id.partition()).setReadSinceMs(state.readSinceMs)
        .getStartBuilder().setOffset(state.fetchOffset));
    FetchResponse response = calls.attempt(ConsumeServiceGrpc.getFetchMethod(), request.build());
    if (response == null) {
      return;
    }
    boolean failed = false;
    for (int i = 0; i < response.getPartitionsCount(); ++i) {
      FetchedPartition fetched = response.getPartitions(i);
      if (fetched.hasError()) {
        recover(wanted.get(i), fetched);
        failed = true;
      } else {
        records.add(wanted.get(i), fetched);
      }
    }
    if (failed && records.buffered.isEmpty()) {
      calls.sleep(PARTITION_BACKOFF_MS);
    }
  }

  /** Throws an error of the partition that will not go away. JoinGroup reports a deleted topic. */
  private void recover(PartitionState state, FetchedPartition fetched) {
    FlotillaException failure = new FlotillaException(fetched.getError());
    if (failure.reason().equals("OFFSET_OUT_OF_RANGE")) {
      long next = state.fetchOffset < fetched.getLogStartOffset()
          ? fetched.getLogStartOffset() : fetched.getHighWatermark();
      calls.warn(state.id + ": offset " + state.fetchOffset + " is out of range; continuing at " + next);
      records.seek(state, next);
    } else if (failure.reason().equals("READ_TOO_LONG")) {
      calls.warn(state.id + ": tombstones were removed before the group read them (tombstone_retention_ms); "
          + "continuing at " + state.fetchOffset);
      state.readSinceMs = 0;
    } else if (!failure.isTransient() && !failure.reason().equals("TOPIC_NOT_FOUND")) {
      throw failure;
    }
  }
}
