package flotilla.client;

import io.grpc.CallOptions;
import io.grpc.ChannelCredentials;
import io.grpc.ClientCall;
import io.grpc.ClientInterceptor;
import io.grpc.ClientStreamTracer;
import io.grpc.Grpc;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** One address of a node, its channel, and what is known of its health. Any thread may use it. */
final class Endpoint {
  /** A read of this size is part of a large response. Smaller reads say nothing about a congested link. */
  private static final int DOWNLOAD_BYTES_MIN = 1024;

  final ManagedChannel channel;
  /** Calls with these options report their progress to {@link #nanosSilentSince}. */
  final CallOptions tracked = CallOptions.DEFAULT.withExecutor(Runnable::run).withStreamTracerFactory(new Progress());
  // Readings of System.nanoTime.
  private volatile long failedAt = System.nanoTime() - TimeUnit.DAYS.toNanos(1);
  private volatile long downloadedAt = failedAt;

  /** Does not connect yet. TLS is verified against {@code authority}. */
  Endpoint(String address, String authority, ChannelCredentials credentials, ClientInterceptor bearer) {
    String target = "dns:///" + address.replace("%", "%25").replace("[", "%5B").replace("]", "%5D");
    channel = Grpc.newChannelBuilder(target, credentials)
        .keepAliveTime(10, TimeUnit.SECONDS) // brokers allow no more pings than this
        .keepAliveTimeout(4, TimeUnit.SECONDS) // any frame counts as the reply, so a slow download survives
        .maxInboundMessageSize(Brokers.RECEIVE_BYTES_MAX)
        .disableRetry() // only this package knows which calls are safe to retry
        .disableServiceConfigLookUp()
        .proxyDetector(server -> null)
        .intercept(bearer)
        .overrideAuthority(authority)
        .build();
  }

  /** Starts one unary call. The options derive from {@link #tracked}. Cancelling the future cancels the call. */
  <Q, A> CompletableFuture<A> start(MethodDescriptor<Q, A> method, Q request, CallOptions options) {
    ClientCall<Q, A> call = channel.newCall(method, options);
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
          if (bytes >= DOWNLOAD_BYTES_MIN) {
            downloadedAt = System.nanoTime();
          }
        }
      };
    }
  }
}
