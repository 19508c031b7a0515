package flotilla.client;

import com.google.protobuf.ByteString;
import flotilla.client.Brokers.Attempts;
import flotilla.v1.GroupServiceGrpc;
import flotilla.v1.HeartbeatRequest;
import flotilla.v1.LeaveGroupRequest;
import flotilla.v1.PollNotice;
import flotilla.v1.PollNoticeKind;
import flotilla.v1.PollRequest;
import flotilla.v1.PollResponse;
import flotilla.v1.PolledRecord;
import flotilla.v1.Retry;
import io.grpc.Context;
import io.grpc.Deadline;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashSet;
import java.util.Iterator;
import java.util.List;
import java.util.NoSuchElementException;
import java.util.Set;
import java.util.UUID;

/**
 * A member of a consumer group. One thread loops over it; any thread may stop or close it.
 *
 * <p>A record counts as handled when the loop asks for the next one. {@code break}, {@code return} and exceptions leave
 * the present record unhandled: it comes again in the next loop, or to another member once this one is closed.
 */
public final class GroupConsumer implements Iterable<ConsumedRecord>, AutoCloseable {
  private static final int WAIT_MS = 2000;
  private static final Attempts LEAVING = new Attempts(Duration.ofSeconds(5), Duration.ofSeconds(2), true);

  private final Brokers brokers;
  private final PollRequest asked;
  private final Duration handlingMax;
  private final Context.CancellableContext running = Context.ROOT.withCancellation();
  private final Thread heart;
  /** When the present record's handler counts as hung. Null while the loop asks for more. */
  private volatile Deadline hungAt;
  /** The last answer during which the session has ended: what is left of it belongs to others. */
  private volatile PollResponse forfeited;
  private volatile PollResponse answer = PollResponse.getDefaultInstance();

  // Guarded by this.
  private ByteString doneBeforeAnswer = ByteString.EMPTY;
  private int handled;
  private boolean joined;
  private Runnable leaveTrace = Tracing.NOTHING;

  GroupConsumer(Brokers brokers, List<String> topics, String group, ConsumeOptions options) {
    this.brokers = brokers;
    handlingMax = options.handlingMax;
    asked = options.request.clone().setGroup(group).addAllTopics(topics).setMember(UUID.randomUUID().toString())
        .setMaxWaitMs(WAIT_MS).setReceiveBytesMax(Brokers.RECEIVE_BYTES_MAX).build();
    heart = Brokers.daemon("consumer " + group, this::keepAlive);
    brokers.consumers.add(this);
  }

  /** Waits for records until {@link #stop}. Once it has joined the group it waits through any outage. */
  @Override
  public Iterator<ConsumedRecord> iterator() {
    return new Iterator<>() {
      private boolean inHand;
      private PolledRecord ready;

      @Override
      public boolean hasNext() {
        if (ready == null) {
          boolean wasInHand = inHand;
          inHand = false;
          ready = advance(wasInHand);
        }
        return ready != null;
      }

      @Override
      public ConsumedRecord next() {
        if (!hasNext()) {
          throw new NoSuchElementException("the consumer is stopped");
        }
        ConsumedRecord record = new ConsumedRecord(ready);
        ready = null;
        inHand = true;
        return record;
      }
    };
  }

  /** Ends the loop when it asks for the next record, or at once if it waits for one. */
  public void stop() {
    running.close();
  }

  /** Leaves the group with what was handled, so that others go on at once. */
  @Override
  public void close() {
    stop();
    synchronized (this) {
      putDown();
      heart.interrupt();
      if (joined) {
        joined = false;
        leave();
      }
    }
    brokers.consumers.remove(this);
  }

  /** The first record that is not handled. Null: the loop ends. */
  private synchronized PolledRecord advance(boolean presentIsHandled) {
    putDown();
    if (presentIsHandled) {
      ++handled;
    }
    while (!running.isCancelled()) {
      if (handled < answer.getRecordsCount() && answer != forfeited) {
        PolledRecord record = answer.getRecords(handled);
        hungAt = Brokers.after(handlingMax);
        leaveTrace = Tracing.enter(record.getHeadersList());
        return record;
      }
      hungAt = null;
      running.run(this::poll);
    }
    return null;
  }

  private void putDown() {
    leaveTrace.run();
    leaveTrace = Tracing.NOTHING;
  }

  private void poll() {
    ByteString done = handled == answer.getRecordsCount() ? answer.getToken() : doneBeforeAnswer;
    PollResponse next;
    try {
      next = brokers.call(GroupServiceGrpc.getPollMethod(), asked.toBuilder().setDone(done).build(),
          Attempts.within(joined ? Brokers.FOREVER : brokers.timeout));
    } catch (FlotillaException failure) {
      if (!running.isCancelled()) {
        throw failure;
      }
      joined = true; // the call may have arrived
      return;
    }
    for (PollNotice notice : next.getNoticesList()) {
      boolean expected = notice.getKind() == PollNoticeKind.POLL_NOTICE_KIND_NOTHING_ASSIGNED;
      if (!expected && !answer.getNoticesList().contains(notice)) {
        warn(notice.getTopic() + " " + notice.getMessage());
      }
    }
    doneBeforeAnswer = done;
    answer = next;
    handled = 0;
    if (!joined) {
      joined = true;
      heart.start();
    }
  }

  private void leave() {
    boolean interrupted = Thread.interrupted(); // executors stop their workers so, and gRPC would make no call
    try {
      LeaveGroupRequest request = LeaveGroupRequest.newBuilder()
          .setGroup(asked.getGroup()).setMember(asked.getMember()).setDone(tokenForHandled()).build();
      brokers.call(GroupServiceGrpc.getLeaveGroupMethod(), request, LEAVING);
    } catch (FlotillaException failure) {
      warn("others take over only when this member's session has ended: " + failure.getMessage());
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /** A token stands for a whole answer, so the handled part of the last answer is asked for again. */
  private ByteString tokenForHandled() {
    if (handled == answer.getRecordsCount()) {
      return answer.getToken();
    }
    Set<String> uncommitted = new HashSet<>(placesIn(answer).subList(0, handled));
    ByteString done = doneBeforeAnswer;
    int most = handled;
    while (most > 0) {
      PollRequest request = asked.toBuilder().setDone(done).setMaxRecords(most).setMaxWaitMs(500).build();
      PollResponse again = brokers.call(GroupServiceGrpc.getPollMethod(), request, LEAVING);
      List<String> places = placesIn(again);
      most = (int) places.stream().takeWhile(uncommitted::contains).count();
      if (most > 0 && most == places.size()) {
        done = again.getToken();
        places.forEach(uncommitted::remove);
        most = uncommitted.size();
      }
    }
    return done;
  }

  private static List<String> placesIn(PollResponse response) {
    return response.getRecordsList().stream().map(record -> new ConsumedRecord(record).toString()).toList();
  }

  /** Says that this member lives while it handles a record. */
  private void keepAlive() {
    Duration session = Duration.ofMillis(asked.getSessionMs());
    Attempts attempts = new Attempts(session, session.dividedBy(5), true);
    HeartbeatRequest request =
        HeartbeatRequest.newBuilder().setGroup(asked.getGroup()).setMember(asked.getMember()).build();
    while (!heart.isInterrupted()) {
      PollResponse inHand = null;
      try {
        Brokers.sleep(Math.max(1000, session.toMillis() / 4));
        inHand = answer;
        Deadline limit = hungAt;
        if (limit != null && !limit.isExpired()) {
          brokers.call(GroupServiceGrpc.getHeartbeatMethod(), request, attempts);
        }
      } catch (FlotillaException failure) {
        if (failure.retry() == Retry.RETRY_NEVER) {
          forfeited = inHand;
        }
      }
    }
  }

  private void warn(String text) {
    Brokers.LOG.log(Level.WARNING, "group {0}: {1}", asked.getGroup(), text);
  }
}
