package flotilla.client;

import flotilla.v1.ProduceServiceGrpc;
import flotilla.v1.ProduceStreamRequest;
import flotilla.v1.ProduceStreamResponse;
import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/** One ProduceStream call. gRPC's threads store the responses here, and the producer's thread takes them. */
final class ProduceStream extends ClientCall.Listener<ProduceStreamResponse> {
  /** A request may take so long to upload: 200 kbit/s. The keepalive detects a frozen node earlier. */
  private static final long UPLOAD_NANOS_PER_BYTE = 40_000;

  final Endpoint endpoint;
  private final ClientCall<ProduceStreamRequest, ProduceStreamResponse> call;
  private final Runnable wake;
  private final Map<Long, ProduceStreamResponse> responses = new ConcurrentHashMap<>();
  private volatile boolean connected;
  private volatile FlotillaException ended;
  private ProduceStreamRequest awaited;
  private long awaitedSince;

  ProduceStream(Endpoint endpoint, Runnable wake) {
    this.endpoint = endpoint;
    this.wake = wake;
    call = endpoint.channel.newCall(ProduceServiceGrpc.getProduceStreamMethod(), endpoint.tracked);
    call.start(this, new Metadata());
    call.request(1);
  }

  void send(ProduceStreamRequest request) {
    call.sendMessage(request);
  }

  /** Null: not yet. Throws when the stream has ended or the request has timed out. */
  ProduceStreamResponse responseTo(ProduceStreamRequest request) {
    FlotillaException end = ended; // read first: responses come before the end
    ProduceStreamResponse response = responses.remove(request.getCorrelationId());
    if (response != null) {
      awaited = null;
    } else if (end != null) {
      throw end;
    } else if (awaited == null) {
      awaited = request;
      awaitedSince = System.nanoTime();
    } else if (nanosUntilTimeout() <= 0) {
      throw Brokers.noResponse();
    }
    return response;
  }

  /** Of the request for which {@link #responseTo} has just returned null. */
  long nanosUntilTimeout() {
    long uploadNanos = connected ? awaited.getSerializedSize() * UPLOAD_NANOS_PER_BYTE : 0;
    return Brokers.ATTEMPT.toNanos() + uploadNanos - endpoint.nanosSilentSince(awaitedSince);
  }

  void cancel() {
    call.cancel("the producer has no more use for it", null);
  }

  @Override
  public void onReady() {
    connected = true;
  }

  @Override
  public void onMessage(ProduceStreamResponse response) {
    if (response.hasResponse() || response.hasError()) {
      responses.put(response.getCorrelationId(), response);
      wake.run();
    }
    call.request(1);
  }

  @Override
  public void onClose(Status status, Metadata trailers) {
    ended = FlotillaException.endOfCall(status, trailers);
    wake.run();
  }
}
