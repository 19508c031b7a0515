package flotilla.client;

import flotilla.v1.ErrorReason;
import flotilla.v1.LoginServiceGrpc;
import flotilla.v1.ProduceStreamResponse;
import flotilla.v1.Retry;
import io.grpc.CallCredentials;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ClientCall;
import io.grpc.ClientInterceptor;
import io.grpc.ForwardingClientCall.SimpleForwardingClientCall;
import io.grpc.ForwardingClientCallListener.SimpleForwardingClientCallListener;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import java.util.concurrent.Executor;

/** Sends the token of a {@link Login} with each call. A rejected token is dropped, and the error becomes transient. */
record TokenInterceptor(Login login) implements ClientInterceptor {
  /** The node may belong to another cluster, so its rejection says nothing about the token. */
  static final CallOptions.Key<Boolean> PROBE = CallOptions.Key.createWithDefault("flotilla-probe", false);

  static Metadata bearer(String secret) {
    Metadata headers = new Metadata();
    if (!secret.isEmpty()) {
      headers.put(Metadata.Key.of("authorization", Metadata.ASCII_STRING_MARSHALLER), "Bearer " + secret);
    }
    return headers;
  }

  @Override
  public <Q, A> ClientCall<Q, A> interceptCall(MethodDescriptor<Q, A> method, CallOptions options, Channel next) {
    if (method.getFullMethodName().equals(LoginServiceGrpc.getLoginMethod().getFullMethodName())) {
      return next.newCall(method, options);
    }
    Credentials credentials = new Credentials();
    ClientCall<Q, A> call = next.newCall(method, options.withCallCredentials(credentials));
    // Earlier requests of a stream may have been applied.
    Retry retry = method.getType() == MethodDescriptor.MethodType.UNARY ? Retry.RETRY_SAFE : Retry.RETRY_IF_IDEMPOTENT;
    return options.getOption(PROBE) ? call : new SimpleForwardingClientCall<>(call) {
      @Override
      public void start(Listener<A> listener, Metadata headers) {
        super.start(new Rejections<>(listener, credentials, retry), headers);
      }
    };
  }

  /** Of one call. gRPC holds the call back until there is a token, and still applies its deadline. */
  private final class Credentials extends CallCredentials {
    /** Null: the call has no token. */
    private volatile String sent;

    @Override
    public void applyRequestMetadata(RequestInfo request, Executor executor, MetadataApplier applier) {
      login.token().whenComplete((token, failure) -> {
        sent = token;
        if (failure == null) {
          applier.apply(bearer(token));
        } else {
          applier.fail(FlotillaException.from(failure).toStatus());
        }
      });
    }
  }

  private final class Rejections<A> extends SimpleForwardingClientCallListener<A> {
    private final Credentials credentials;
    private final Retry retry;

    Rejections(ClientCall.Listener<A> listener, Credentials credentials, Retry retry) {
      super(listener);
      this.credentials = credentials;
      this.retry = retry;
    }

    /** A ProduceStream checks the token for each request, and rejects it in the response. */
    @Override
    @SuppressWarnings("unchecked") // a message's builder builds the same type
    public void onMessage(A message) {
      if (message instanceof ProduceStreamResponse response
          && response.getError().getReason() == ErrorReason.ERROR_REASON_UNAUTHENTICATED) {
        login.drop(credentials.sent);
        super.onMessage((A) response.toBuilder().setError(response.getError().toBuilder().setRetry(retry)).build());
      } else {
        super.onMessage(message);
      }
    }

    @Override
    public void onClose(Status status, Metadata trailers) {
      if (status.getCode() == Status.Code.UNAUTHENTICATED && credentials.sent != null) {
        login.drop(credentials.sent);
        super.onClose(status.withCause(FlotillaException.endOfCall(status, trailers).prefixed("", retry)), trailers);
      } else {
        super.onClose(status, trailers);
      }
    }
  }
}
