package flotilla.client;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import flotilla.v1.ConsumeServiceGrpc;
import flotilla.v1.SubscribeRequest;
import flotilla.v1.SubscribeResponse;
import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

/** One Subscribe call. gRPC's threads queue a few messages here, and the reader's thread takes them. */
final class Subscription extends ClientCall.Listener<SubscribeResponse> {
  private static final int READ_AHEAD_MESSAGES = 4;

  final Endpoint endpoint;
  private final ClientCall<SubscribeRequest, SubscribeResponse> call;
  private final BlockingQueue<Event> events = new LinkedBlockingQueue<>();

  /** Either {@code message} or {@code end} is null. */
  private record Event(SubscribeResponse message, FlotillaException end) {}

  Subscription(Endpoint endpoint, SubscribeRequest request) {
    this.endpoint = endpoint;
    call = endpoint.channel.newCall(ConsumeServiceGrpc.getSubscribeMethod(), endpoint.tracked);
    call.start(this, new Metadata());
    call.request(READ_AHEAD_MESSAGES);
    call.sendMessage(request);
    call.halfClose();
  }

  /** Null after the wait. Throws when the stream has ended. */
  SubscribeResponse next(int waitMs) {
    Event event;
    try {
      event = events.poll(waitMs, MILLISECONDS);
    } catch (InterruptedException interruption) {
      throw FlotillaException.interrupted();
    }
    if (event == null) {
      return null;
    }
    if (event.end != null) {
      throw event.end;
    }
    call.request(1);
    return event.message;
  }

  void cancel() {
    call.cancel("the reader has no more use for it", null);
  }

  @Override
  public void onMessage(SubscribeResponse message) {
    events.add(new Event(message, null));
  }

  @Override
  public void onClose(Status status, Metadata trailers) {
    events.add(new Event(null, FlotillaException.endOfCall(status, trailers)));
  }
}
