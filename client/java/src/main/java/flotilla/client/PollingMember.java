package flotilla.client;

import com.google.protobuf.ByteString;
import flotilla.v1.CommitRequest;
import flotilla.v1.GroupServiceGrpc;
import flotilla.v1.PollRequest;
import flotilla.v1.PollResponse;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/** A member that uses Poll: the coordinator fetches for it, and each Poll commits the response before. */
final class PollingMember extends Member {
  private PollResponse response = PollResponse.getDefaultInstance();
  /** The token that {@code response} was requested with. */
  private ByteString doneBeforeResponse = ByteString.EMPTY;
  /** The last Poll had no response. The coordinator may count records as delivered that never arrived. */
  private boolean unanswered;

  PollingMember(GroupSession session, FetchBuffer records) {
    super(session, records);
  }

  @Override
  boolean refill(int waitMs) {
    if (session.hasExpired()) {
      records.buffered.clear();
    }
    if (!records.buffered.isEmpty()) {
      return true;
    }
    ByteString done = isAllProcessed() ? response.getToken() : doneBeforeResponse;
    long start = System.nanoTime();
    session.joining();
    unanswered = true;
    PollResponse next =
        session.calls.attempt(GroupServiceGrpc.getPollMethod(), request(done).setMaxWaitMs(waitMs).build());
    if (next == null) {
      session.unanswered();
      return false;
    }
    unanswered = false;
    session.responded(start, next.getNoticesList(), false);
    doneBeforeResponse = done;
    response = next;
    records.processedCount = 0;
    next.getRecordsList().forEach(polled -> records.buffered.add(new ConsumedRecord(polled)));
    return true;
  }

  /** The records of the last response that are processed, and not known to be committed. */
  List<ConsumedRecord> processed() {
    return response.getRecordsList().subList(0, records.processedCount).stream().map(ConsumedRecord::new).toList();
  }

  /** For the offsets of the last response, in a transaction. */
  CommitRequest.Builder commitRequest() {
    return CommitRequest.newBuilder()
        .setGroup(session.settings.getGroup()).setMember(session.settings.getMember()).setDone(response.getToken());
  }

  @Override
  void leave() {
    if (!session.hasJoined()) {
      return;
    }
    try {
      ByteString done = finalToken();
      if (!session.isStatic()) {
        session.leaveGroup(done);
      }
    } catch (FlotillaException failure) {
      session.leavingFailed(failure);
    }
  }

  /**
   * The coordinator counts the records of its last response as lost deliveries unless the member leaves with that
   * response's token. Only records that a handler has seen may count.
   */
  private ByteString finalToken() {
    if (records.processedCount == 0 && !records.current.isEmpty() && !session.hasExpired()) {
      if (!records.buffered.isEmpty()) {
        call(request(doneBeforeResponse).setMaxRecords(records.current.size()).setMaxWaitMs(0));
      }
      return doneBeforeResponse;
    }
    if (isAllProcessed() && !unanswered && !session.isStatic()) {
      return response.getToken();
    }
    return call(request(tokenForProcessed()).setPaused(true).setMaxWaitMs(0)).getToken();
  }

  /** A token stands for a whole response, so the processed part of the last response is requested again. */
  private ByteString tokenForProcessed() {
    if (isAllProcessed()) {
      return response.getToken();
    }
    Set<String> uncommitted = new HashSet<>(positionsIn(response).subList(0, records.processedCount));
    ByteString done = doneBeforeResponse;
    int most = records.processedCount;
    while (most > 0) {
      PollResponse again = call(request(done).setMaxRecords(most).setMaxWaitMs(500));
      List<String> positions = positionsIn(again);
      most = (int) positions.stream().takeWhile(uncommitted::contains).count();
      if (most > 0 && most == positions.size()) {
        done = again.getToken();
        positions.forEach(uncommitted::remove);
        most = uncommitted.size();
      }
    }
    return done;
  }

  private boolean isAllProcessed() {
    return records.processedCount == response.getRecordsCount();
  }

  private PollRequest.Builder request(ByteString done) {
    return session.settings.toBuilder().setDone(done);
  }

  private PollResponse call(PollRequest.Builder request) {
    return session.calls.brokers.call(GroupServiceGrpc.getPollMethod(), request.build(), GroupSession.LEAVING);
  }

  private static List<String> positionsIn(PollResponse response) {
    return response.getRecordsList().stream().map(record -> new ConsumedRecord(record).toString()).toList();
  }
}
