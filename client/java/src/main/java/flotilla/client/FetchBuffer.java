package flotilla.client;

import flotilla.v1.FetchedPartition;
import flotilla.v1.RecordBatch;
import flotilla.v1.Retry;
import io.grpc.Status;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/**
 * The assigned partitions and their records. A record is first buffered, then current (returned to the caller), then
 * processed. It makes no calls. The monitor of its {@link RecordSource} guards it.
 */
final class FetchBuffer {
  /** Empty for a member that uses Poll, which does not name its partitions. */
  final Map<TopicPartition, PartitionState> partitions =
      new TreeMap<>(Comparator.comparing(TopicPartition::topic).thenComparingInt(TopicPartition::partition));
  final Deque<ConsumedRecord> buffered = new ArrayDeque<>();
  final List<ConsumedRecord> current = new ArrayList<>();
  /** The records processed since the last Poll or automatic commit. */
  int processedCount;

  void add(PartitionState state, FetchedPartition fetched) {
    for (RecordBatch batch : fetched.getBatchesList()) {
      long offset = batch.getBaseOffset();
      for (flotilla.v1.Record record : batch.getRecords().getRecordsList()) {
        if (offset >= fetched.getStartOffset()) {
          ConsumedRecord consumed = ConsumedRecord.of(record, state.id, offset, batch.getAppendTimestampMs());
          consumed.state = state;
          buffered.add(consumed);
        }
        ++offset;
      }
    }
    state.fetchOffset = fetched.getNextOffset();
    state.readSinceMs = fetched.getReadSinceMs();
  }

  /** Makes the next buffered record a current one. */
  ConsumedRecord take() {
    ConsumedRecord record = buffered.removeFirst();
    current.add(record);
    if (record.state != null) {
      record.state.returned = record.offset() + 1;
    }
    return record;
  }

  void markProcessed() {
    for (ConsumedRecord record : current) {
      if (record.state != null) {
        record.state.processed = record.offset() + 1;
      }
    }
    processedCount += current.size();
    current.clear();
  }

  /** The current records will be returned again. */
  void rewind() {
    for (int i = current.size() - 1; i >= 0; --i) {
      ConsumedRecord record = current.get(i);
      buffered.addFirst(record);
      if (record.state != null) {
        record.state.returned = record.offset();
      }
    }
    current.clear();
    partitions.values().stream().filter(state -> state.paused).forEach(this::unfetch);
  }

  /** Records at and after the offset will be returned again, so they are no longer to be committed. */
  void seek(PartitionState state, long offset) {
    buffered.removeIf(record -> record.state == state);
    current.removeIf(record -> record.state == state && record.offset() >= offset);
    state.fetchOffset = offset;
    state.returned = Math.min(state.returned, offset);
    state.processed = Math.min(state.processed, offset);
    state.ended = false;
    state.readSinceMs = 0;
  }

  void pause(PartitionState state) {
    state.paused = true;
    unfetch(state);
  }

  void remove(PartitionState state) {
    partitions.remove(state.id);
    buffered.removeIf(record -> record.state == state);
    current.removeIf(record -> record.state == state);
  }

  void clear() {
    partitions.clear();
    buffered.clear();
    current.clear();
    processedCount = 0;
  }

  /** Throws PARTITION_NOT_FOUND. */
  PartitionState assigned(TopicPartition id) {
    PartitionState state = partitions.get(id);
    if (state == null) {
      throw new FlotillaException("PARTITION_NOT_FOUND", Status.Code.NOT_FOUND, Retry.RETRY_NEVER,
          id + " is not assigned; the assignment is " + partitions.keySet());
    }
    return state;
  }

  /** Drops the partition's buffered records. They will be fetched again. */
  private void unfetch(PartitionState state) {
    buffered.stream().filter(record -> record.state == state).findFirst().ifPresent(first -> {
      state.fetchOffset = first.offset();
      state.ended = false;
    });
    buffered.removeIf(record -> record.state == state);
  }
}
