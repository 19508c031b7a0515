package flotilla.client;

import com.google.protobuf.ByteString;
import flotilla.client.Brokers.Attempts;
import flotilla.v1.GroupServiceGrpc;
import flotilla.v1.HeartbeatRequest;
import flotilla.v1.LeaveGroupRequest;
import flotilla.v1.PollNotice;
import flotilla.v1.PollNoticeKind;
import flotilla.v1.PollRequest;
import java.time.Duration;
import java.util.List;
import java.util.function.BooleanSupplier;

/** A member id, its heartbeat thread, and its log. */
final class GroupSession {
  static final Attempts LEAVING = new Attempts(Duration.ofSeconds(5), Duration.ofSeconds(2), true, true);

  final LoopCalls calls;
  /** Group, topics, member id and options. */
  final PollRequest settings;
  private final BooleanSupplier handlerIsStuck;
  private final Thread heartbeats;
  private final WaitLog withoutPartitions;
  private List<PollNotice> lastNotices = List.of();
  private boolean joined;
  private volatile long responses;
  /** The value of {@code responses} when a heartbeat was refused. */
  private volatile long expiredAfter = -1;

  GroupSession(LoopCalls calls, PollRequest settings, BooleanSupplier handlerIsStuck) {
    this.calls = calls;
    this.settings = settings;
    this.handlerIsStuck = handlerIsStuck;
    heartbeats = Brokers.daemon("consumer " + settings.getGroup(), this::sendHeartbeats);
    withoutPartitions = new WaitLog(calls.who, "partitions");
  }

  /** Call it before a Poll or JoinGroup. Heartbeats begin here, because the response may take long on a slow link. */
  void joining() {
    if (heartbeats.getState() == Thread.State.NEW) {
      heartbeats.start();
    }
  }

  /** The Poll or JoinGroup made at {@code start} has succeeded. {@code unassigned}: it has named no partition. */
  void responded(long start, List<PollNotice> notices, boolean unassigned) {
    joined = true;
    ++responses; // only the holder of the consumer's monitor writes it
    String whyUnassigned = unassigned ? "a rebalance is in progress" : null;
    for (PollNotice notice : notices) {
      if (notice.getKind() == PollNoticeKind.POLL_NOTICE_KIND_NOTHING_ASSIGNED) {
        whyUnassigned = notice.getMessage();
      } else if (!lastNotices.contains(notice)) {
        calls.warn(notice.getTopic() + " " + notice.getMessage());
      }
    }
    lastNotices = notices;
    if (whyUnassigned == null) {
      withoutPartitions.end();
    } else {
      withoutPartitions.stillWaiting(start, whyUnassigned);
    }
  }

  /** A Poll or JoinGroup has had no response. If it was cancelled, it has probably arrived. */
  void unanswered() {
    joined |= calls.isStopped();
  }

  boolean hasJoined() {
    return joined;
  }

  /** The session has expired since the last response, so the buffered records belong to other members. */
  boolean hasExpired() {
    return expiredAfter == responses;
  }

  boolean isStatic() {
    return !settings.getInstance().isEmpty();
  }

  void leaveGroup(ByteString done) {
    LeaveGroupRequest request = LeaveGroupRequest.newBuilder()
        .setGroup(settings.getGroup()).setMember(settings.getMember()).setDone(done).build();
    calls.brokers.call(GroupServiceGrpc.getLeaveGroupMethod(), request, LEAVING);
  }

  void leavingFailed(FlotillaException failure) {
    if (!failure.reason().equals("MEMBER_REPLACED")) {
      calls.warn("other members take over only after the session timeout: " + failure.getMessage());
    }
  }

  void end() {
    heartbeats.interrupt();
  }

  private void sendHeartbeats() {
    Duration session = Duration.ofMillis(settings.getSessionMs());
    Attempts attempts = new Attempts(session, session.dividedBy(5), true);
    HeartbeatRequest request =
        HeartbeatRequest.newBuilder().setGroup(settings.getGroup()).setMember(settings.getMember()).build();
    while (!heartbeats.isInterrupted()) {
      long before = -1;
      try {
        Brokers.sleep(Math.max(1000, session.toMillis() / 4));
        before = responses;
        if (!handlerIsStuck.getAsBoolean()) {
          calls.brokers.call(GroupServiceGrpc.getHeartbeatMethod(), request, attempts);
        }
      } catch (FlotillaException failure) {
        if (!failure.isTransient()) {
          expiredAfter = before;
        }
      }
    }
  }
}
