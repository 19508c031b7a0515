package flotilla.client;

import flotilla.v1.IsolationLevel;
import flotilla.v1.StartPoint;
import flotilla.v1.StartPosition;
import java.time.Instant;
import java.util.List;
import java.util.stream.IntStream;

/** Options of {@link Flotilla#read}. By default a reader starts at the earliest record and waits for new ones. */
public final class ReadOptions {
  StartPosition start = StartPosition.getDefaultInstance();
  List<Integer> partitions = List.of();
  boolean untilEnd;
  int maxRecords = 500;
  IsolationLevel isolationLevel = IsolationLevel.ISOLATION_LEVEL_UNSPECIFIED;

  /** Reads only the records that are written after the reader was created. */
  public ReadOptions fromLatest() {
    start = StartPosition.newBuilder().setPoint(StartPoint.START_POINT_LATEST).build();
    return this;
  }

  /** Starts at this offset in each partition that is read. Fails with OFFSET_OUT_OF_RANGE. */
  public ReadOptions fromOffset(long offset) {
    start = StartPosition.newBuilder().setOffset(offset).build();
    return this;
  }

  /** Starts at the first record whose timestamp is at or after this time. */
  public ReadOptions fromTime(Instant time) {
    start = StartPosition.newBuilder().setTimestampMs(time.toEpochMilli()).build();
    return this;
  }

  /** Reads only these partitions. Default: all, including those that are added later. */
  public ReadOptions partitions(int... numbers) {
    if (numbers.length == 0) {
      throw new IllegalArgumentException("no partition is named; name at least one, or leave the option out");
    }
    partitions = IntStream.of(numbers).distinct().boxed().toList();
    return this;
  }

  /** Stops at the end that each partition has when reading begins. */
  public ReadOptions untilEnd() {
    untilEnd = true;
    return this;
  }

  /** Also returns the records of open and aborted transactions. Default: the isolation level read committed. */
  public ReadOptions readUncommitted() {
    isolationLevel = IsolationLevel.ISOLATION_LEVEL_READ_UNCOMMITTED;
    return this;
  }

  /** The largest batch of {@link RecordSource#poll}. Default: 500. */
  public ReadOptions maxRecords(int count) {
    if (count < 1) {
      throw new IllegalArgumentException("maxRecords is " + count + "; use at least 1");
    }
    maxRecords = count;
    return this;
  }
}
