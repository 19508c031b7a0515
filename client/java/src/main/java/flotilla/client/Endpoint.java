package flotilla.client;

import flotilla.v1.ClusterServiceGrpc;
import flotilla.v1.GetServerInfoRequest;
import flotilla.v1.ProduceStreamResponse;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ChannelCredentials;
import io.grpc.ClientCall;
import io.grpc.ClientInterceptor;
import io.grpc.ClientStreamTracer;
import io.grpc.ForwardingClientCall.SimpleForwardingClientCall;
import io.grpc.ForwardingClientCallListener.SimpleForwardingClientCallListener;
import io.grpc.Grpc;
import io.grpc.ManagedChannel;
import io.grpc.ManagedChannelBuilder;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;

/** One address of a node, its channels, and what is known of its health. Any thread may use it. */
final class Endpoint implements ClientInterceptor {
  /** A read of this size is part of a large response. Smaller reads say nothing about a congested link. */
  private static final int DOWNLOAD_BYTES_MIN = 1024;
  private static final Duration PROBE_TIMEOUT = Duration.ofSeconds(5);
  /** A failed node is avoided until it answers again, and at least for an election: an isolated node does answer. */
  private static final long AVOIDANCE_NANOS_MIN = Duration.ofSeconds(3).toNanos();

  /** Replaced when the node fails, which cancels its calls. */
  volatile ManagedChannel channel;
  /** For a probe that must not queue behind records, and for calls that may not be repeated. */
  final ManagedChannel spare;
  volatile boolean isolated;
  /** The node is in the client's rack. */
  volatile boolean inRack;
  /** Random, so that clients spread over the nodes of a rack. */
  final int rank = ThreadLocalRandom.current().nextInt();
  /** Calls with these options report their progress to {@link #nanosSilentSince}. */
  final CallOptions tracked = CallOptions.DEFAULT.withExecutor(Runnable::run).withStreamTracerFactory(new Progress());
  private final ManagedChannelBuilder<?> channels;
  private final Runnable onResponse;
  private final Set<Watched<?, ?>> calls = ConcurrentHashMap.newKeySet();
  // Readings of System.nanoTime.
  private volatile long failedAt = System.nanoTime() - TimeUnit.DAYS.toNanos(1);
  private volatile long downloadedAt = failedAt;
  private volatile long avoidUntil = failedAt;
  /** The last response to a call. */
  volatile long servedAt = failedAt;
  /** The last part of a response to a call or a probe. */
  volatile long heardAt = failedAt;

  /** Does not connect yet. TLS is verified against {@code authority}. */
  Endpoint(String address, String authority, ChannelCredentials credentials, List<ClientInterceptor> headers, Runnable onResponse) {
    this.onResponse = onResponse;
    String target = "dns:///" + address.replace("%", "%25").replace("[", "%5B").replace("]", "%5D");
    channels = Grpc.newChannelBuilder(target, credentials)
        .keepAliveTime(10, TimeUnit.SECONDS) // brokers allow no more pings than this
        .keepAliveTimeout(4, TimeUnit.SECONDS) // any frame counts as the reply, so a slow download survives
        .maxInboundMessageSize(Brokers.RECEIVE_BYTES_MAX)
        .disableRetry() // only this package knows which calls are safe to retry
        .disableServiceConfigLookUp()
        .proxyDetector(server -> null)
        .intercept(headers)
        .intercept(this)
        .overrideAuthority(authority);
    channel = channels.build();
    spare = channels.build();
  }

  @Override
  public <Q, A> ClientCall<Q, A> interceptCall(MethodDescriptor<Q, A> method, CallOptions options, Channel next) {
    ClientCall<Q, A> call = next.newCall(method, options);
    return options.getOption(TokenInterceptor.PROBE) ? call : new Watched<>(call);
  }

  boolean hasWaitingCalls() {
    return calls.stream().anyMatch(call -> call.unanswered.get() > 0);
  }

  CallOptions probeOptions() {
    return tracked.withDeadline(Brokers.after(PROBE_TIMEOUT)).withOption(TokenInterceptor.PROBE, true);
  }

  /** Completes with whether the node has answered. A refusal is an answer too. */
  CompletableFuture<Boolean> probe(Channel over) {
    var call = over.newCall(ClusterServiceGrpc.getGetServerInfoMethod(), probeOptions());
    return start(call, GetServerInfoRequest.getDefaultInstance()).handle((info, failure) -> {
      if (failure != null && FlotillaException.from(failure).isTransient()) {
        return false;
      }
      isolated = failure == null && info.getIsolated();
      heardAt = System.nanoTime();
      return true;
    });
  }

  /** Cancels the calls of {@link #channel}. They fail with UNREACHABLE. */
  void avoid() {
    avoidUntil = System.nanoTime() + AVOIDANCE_NANOS_MIN;
    ManagedChannel failed = channel;
    channel = channels.build();
    failed.shutdownNow();
  }

  boolean isAvoided() {
    return heardAt - avoidUntil < 0;
  }

  /** It has answered since its last failure, which is not recent. */
  boolean isHealthy() {
    return heardAt - failedAt > 0 && nanosSinceFailure() > AVOIDANCE_NANOS_MIN && !isAvoided();
  }

  /** Starts one unary call. The options derive from {@link #tracked}. Cancelling the future cancels the call. */
  <Q, A> CompletableFuture<A> start(MethodDescriptor<Q, A> method, Q request, CallOptions options) {
    return start(channel.newCall(method, options), request);
  }

  private static <Q, A> CompletableFuture<A> start(ClientCall<Q, A> call, Q request) {
    Response<A> response = new Response<>();
    call.start(response, new Metadata());
    call.request(1);
    call.sendMessage(request);
    call.halfClose();
    response.future.whenComplete((message, failure) -> call.cancel("the response is no longer needed", null));
    return response.future;
  }

  void markFailed() {
    failedAt = System.nanoTime();
    channel.resetConnectBackoff(); // gRPC would wait up to two minutes before it reconnects
  }

  long nanosSinceFailure() {
    return System.nanoTime() - failedAt;
  }

  /** The time since {@code start}, or since a large response last made progress if that is later. */
  long nanosSilentSince(long start) {
    long now = System.nanoTime();
    return Math.min(now - start, now - downloadedAt);
  }

  /** A call waits for as long as it is open. A ProduceStream waits only while a request is unanswered. */
  private final class Watched<Q, A> extends SimpleForwardingClientCall<Q, A> {
    final AtomicInteger unanswered = new AtomicInteger();

    Watched(ClientCall<Q, A> call) {
      super(call);
    }

    @Override
    public void sendMessage(Q message) {
      unanswered.incrementAndGet();
      super.sendMessage(message);
    }

    @Override
    public void start(Listener<A> listener, Metadata headers) {
      calls.add(this);
      super.start(new SimpleForwardingClientCallListener<A>(listener) {
        @Override
        public void onMessage(A message) {
          servedAt = heardAt = System.nanoTime();
          onResponse.run();
          if (message instanceof ProduceStreamResponse response && !response.hasHeartbeat()) {
            unanswered.decrementAndGet();
          }
          super.onMessage(message);
        }

        @Override
        public void onClose(Status status, Metadata trailers) {
          calls.remove(Watched.this);
          super.onClose(status, trailers);
        }
      }, headers);
    }
  }

  private static final class Response<A> extends ClientCall.Listener<A> {
    final CompletableFuture<A> future = new CompletableFuture<>();
    private A message;

    @Override
    public void onMessage(A received) {
      message = received;
    }

    @Override
    public void onClose(Status status, Metadata trailers) {
      if (status.isOk() && message != null) {
        future.complete(message);
      } else {
        future.completeExceptionally(FlotillaException.endOfCall(status, trailers));
      }
    }
  }

  private final class Progress extends ClientStreamTracer.Factory {
    @Override
    public ClientStreamTracer newClientStreamTracer(ClientStreamTracer.StreamInfo info, Metadata headers) {
      return new ClientStreamTracer() {
        @Override
        public void inboundWireSize(long bytes) {
          heardAt = System.nanoTime();
          if (bytes >= DOWNLOAD_BYTES_MIN) {
            downloadedAt = System.nanoTime();
          }
        }
      };
    }
  }
}
