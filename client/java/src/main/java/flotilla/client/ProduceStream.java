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
  final Endpoint endpoint;
  private final ClientCall<ProduceStreamRequest, ProduceStreamResponse> call;
  private final Runnable wake;
  private final Map<Long, ProduceStreamResponse> responses = new ConcurrentHashMap<>();
  private volatile FlotillaException ended;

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

  /** Null: not yet. Throws when the stream has ended. */
  ProduceStreamResponse responseTo(ProduceStreamRequest request) {
    FlotillaException end = ended; // read first: responses come before the end
    ProduceStreamResponse response = responses.remove(request.getCorrelationId());
    if (response == null && end != null) {
      throw end;
    }
    return response;
  }

  void cancel() {
    call.cancel("the producer has no more use for it", null);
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
