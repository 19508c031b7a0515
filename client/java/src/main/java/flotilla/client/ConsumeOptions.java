package flotilla.client;

import flotilla.v1.PollRequest;
import flotilla.v1.StartPoint;
import java.time.Duration;

/** Options of {@link Flotilla#consume}. */
public final class ConsumeOptions {
  final PollRequest.Builder request = PollRequest.newBuilder().setSessionMs(15_000).setMaxRecords(500);
  Duration handlingMax = Duration.ofMinutes(5);

  /** Begins at the end of partitions in which the group has no place yet. Default: at their first record. */
  public ConsumeOptions fromLatest() {
    request.getStartBuilder().setPoint(StartPoint.START_POINT_LATEST);
    return this;
  }

  /** How long after its death a member keeps its partitions: 5 s to an hour. Default: 15 s. */
  public ConsumeOptions session(Duration time) {
    request.setSessionMs(Math.toIntExact(time.toMillis()));
    return this;
  }

  /** How long one record may take. A session later its partitions go to others. Default: 5 minutes. */
  public ConsumeOptions handlingMax(Duration time) {
    handlingMax = time;
    return this;
  }

  /** How many records are fetched at once, and come again when the process is killed. Default: 500. */
  public ConsumeOptions maxRecords(int count) {
    request.setMaxRecords(count);
    return this;
  }

  /** Names a place in the group: who starts with the same name within the session goes on there at once. */
  public ConsumeOptions instance(String name) {
    request.setInstance(name);
    return this;
  }
}
