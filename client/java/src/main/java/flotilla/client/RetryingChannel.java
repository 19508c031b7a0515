package flotilla.client;

import com.google.protobuf.Descriptors.FieldDescriptor;
import com.google.protobuf.Message;
import flotilla.v1.ErrorsProto;
import flotilla.v1.Idempotency;
import flotilla.v1.MethodTraits;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ClientCall;
import io.grpc.Context;
import io.grpc.Deadline;
import io.grpc.ForwardingClientCall.SimpleForwardingClientCall;
import io.grpc.ForwardingClientCallListener.SimpleForwardingClientCallListener;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import io.grpc.protobuf.ProtoMethodDescriptorSupplier;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;

/** The channel of generated stubs. Unary calls are retried as the error catalogue allows; streams are not. */
final class RetryingChannel extends Channel {
  private static final Executor CALLERS = Executors.newCachedThreadPool(work -> Brokers.daemon("call", work));

  private final Brokers brokers;

  RetryingChannel(Brokers brokers) {
    this.brokers = brokers;
  }

  @Override
  public String authority() {
    return brokers.endpoint().channel.authority();
  }

  @Override
  public <Q, A> ClientCall<Q, A> newCall(MethodDescriptor<Q, A> method, CallOptions options) {
    boolean unary = method.getType() == MethodDescriptor.MethodType.UNARY;
    return unary ? new Unary<>(method, options) : new Stream<>(brokers.endpoint(method), method, options);
  }

  /** A request id makes a call idempotent. */
  @SuppressWarnings("unchecked") // a message's builder builds the same type
  private static <Q> Q withRequestId(Q request) {
    if (request instanceof Message message) {
      FieldDescriptor field = message.getDescriptorForType().findFieldByName("request_id");
      if (field != null && !message.hasField(field)) {
        return (Q) message.toBuilder().setField(field, UUID.randomUUID().toString()).build();
      }
    }
    return request;
  }

  /** As the method's proto declares it. */
  private static boolean isIdempotent(MethodDescriptor<?, ?> method, Object request) {
    if (!(method.getSchemaDescriptor() instanceof ProtoMethodDescriptorSupplier schema && request instanceof Message message)) {
      return false;
    }
    MethodTraits traits = schema.getMethodDescriptor().getOptions().getExtension(ErrorsProto.methodTraits);
    return traits.getIdempotency() == Idempotency.IDEMPOTENCY_READ_ONLY
        || traits.getIdempotency() == Idempotency.IDEMPOTENCY_ALWAYS
        || traits.getFieldsList().stream().anyMatch(path -> isSet(message, path));
  }

  private static boolean isSet(Message message, String path) {
    String[] steps = path.split("\\.", 2);
    FieldDescriptor field = message.getDescriptorForType().findFieldByName(steps[0]);
    if (steps.length == 1) {
      return message.hasField(field);
    }
    List<?> elements = field.isRepeated() ? (List<?>) message.getField(field) : List.of(message.getField(field));
    return elements.stream().allMatch(element -> isSet((Message) element, steps[1]));
  }

  /** After a stream has lost its node, the next one is opened at another node. */
  private final class Stream<Q, A> extends SimpleForwardingClientCall<Q, A> {
    private final Endpoint endpoint;

    Stream(Endpoint endpoint, MethodDescriptor<Q, A> method, CallOptions options) {
      super(endpoint.channel.newCall(method, options));
      this.endpoint = endpoint;
    }

    @Override
    public void start(Listener<A> listener, Metadata headers) {
      super.start(new SimpleForwardingClientCallListener<A>(listener) {
        @Override
        public void onClose(Status status, Metadata trailers) {
          if (status.getCode() == Status.Code.UNAVAILABLE) {
            brokers.failOverFrom(endpoint);
          }
          super.onClose(status, trailers);
        }
      }, headers);
    }
  }

  private final class Unary<Q, A> extends ClientCall<Q, A> {
    private final MethodDescriptor<Q, A> method;
    private final CallOptions options;
    private final Context.CancellableContext context = Context.current().withCancellation();
    private Listener<A> listener;
    private Q request;

    Unary(MethodDescriptor<Q, A> method, CallOptions options) {
      this.method = method;
      this.options = options;
    }

    @Override
    public void start(Listener<A> given, Metadata headers) {
      listener = given;
    }

    @Override
    public void request(int count) {
      // There is one answer, and stubs always ask for it.
    }

    @Override
    public void sendMessage(Q message) {
      request = withRequestId(message);
    }

    @Override
    public void halfClose() {
      CALLERS.execute(context.wrap(this::run));
    }

    @Override
    public void cancel(String message, Throwable cause) {
      context.cancel(cause);
    }

    private void run() {
      // A blocking stub wakes up only for what comes through its own executor.
      Executor executor = options.getExecutor() == null ? CALLERS : options.getExecutor();
      try {
        A answer = brokers.call(method, request, attempts());
        executor.execute(() -> {
          listener.onMessage(answer);
          listener.onClose(Status.OK, new Metadata());
        });
      } catch (RuntimeException failure) {
        executor.execute(() -> listener.onClose(FlotillaException.from(failure).toStatus(), new Metadata()));
      } finally {
        context.close();
      }
    }

    /** A caller who sets a deadline may want a long poll, so then a single attempt may take all of the time. */
    private Brokers.Attempts attempts() {
      Deadline end = options.getDeadline();
      Duration total = end == null ? brokers.timeout : Duration.ofNanos(end.timeRemaining(TimeUnit.NANOSECONDS));
      boolean repeatable = isIdempotent(method, request);
      return new Brokers.Attempts(total, repeatable && end == null ? Brokers.ATTEMPT : total, repeatable);
    }
  }
}
