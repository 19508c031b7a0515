package flotilla.client;

import flotilla.v1.ConsumeServiceGrpc;
import flotilla.v1.LoginRequest;
import flotilla.v1.LoginResponse;
import flotilla.v1.LoginServiceGrpc;
import flotilla.v1.Retry;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.Context;
import io.grpc.Deadline;
import io.grpc.LoadBalancerProvider;
import io.grpc.LoadBalancerRegistry;
import io.grpc.MethodDescriptor;
import io.grpc.NameResolverProvider;
import io.grpc.NameResolverRegistry;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.stub.ClientCalls;
import io.grpc.stub.MetadataUtils;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Consumer;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Calls to the cluster, with retries. Any node serves any call, so a failed call fails over to another node. */
final class Brokers {
  /** The largest record that a topic can allow, and its framing. */
  static final int RECEIVE_BYTES_MAX = 40 << 20;
  static final Duration FOREVER = Duration.ofDays(36_500);
  /** The timeout of one attempt, after which the call fails over. */
  static final Duration ATTEMPT = Duration.ofSeconds(10);
  static final System.Logger LOG = System.getLogger("flotilla");

  private static final int PORT = 9650;
  /** Shorter than the attempts of the calls that wait for it. */
  private static final Duration LOGIN_ATTEMPT = Duration.ofSeconds(5);
  private static final Pattern ADDRESS = Pattern.compile("(\\[[\\p{XDigit}:.]+]|[\\w.-]+)(?::(\\d{1,5}))?");

  final Duration timeout;
  /** Empty: none. */
  final String rack;
  /** What is open, and is closed with the client. */
  final Set<Producer> producers = ConcurrentHashMap.newKeySet();
  final Set<RecordSource> consumers = ConcurrentHashMap.newKeySet();
  final Set<Worker> workers = ConcurrentHashMap.newKeySet();
  final Set<HeldLock> locks = ConcurrentHashMap.newKeySet();
  final Endpoints endpoints;
  private final Discovery discovery;
  /** Null without a JWT. */
  private final Login login;

  /**
   * How long to try a call. {@code repeatable}: the call is idempotent. {@code large}: the response may be large,
   * so an attempt does not time out while data arrives.
   */
  record Attempts(Duration total, Duration each, boolean repeatable, boolean large) {
    Attempts(Duration total, Duration each, boolean repeatable) {
      this(total, each, repeatable, false);
    }

    static Attempts within(Duration total) {
      return new Attempts(total, ATTEMPT, true);
    }

    static Attempts downloadWithin(Duration total) {
      return new Attempts(total, ATTEMPT, true, true);
    }
  }

  Brokers(String addresses, ConnectOptions options) {
    restoreProviders();
    timeout = options.timeout;
    rack = options.checkedRack();
    List<String> bootstrap = parseAddresses(addresses);
    ConnectOptions.Credential credential = options.credential();
    login = credential.jwt() == null ? null : new Login(credential.jwt(), this::logIn);
    endpoints = new Endpoints(bootstrap, options, rack, login == null
        ? MetadataUtils.newAttachHeadersInterceptor(TokenInterceptor.bearer(credential.apiKey())) : new TokenInterceptor(login));
    discovery = new Discovery(bootstrap, rack, endpoints);
    discovery.start(); // its probes log in, which needs all fields
    daemon("failure detector", new FailureDetector(endpoints)).start();
  }

  /** Where the next call goes. Throws CLOSED. */
  Endpoint endpoint() {
    discovery.awaitFirstLookup();
    return endpoints.inUse();
  }

  /** As {@link #endpoint()}, but Fetch and Subscribe prefer a node in the client's rack. */
  Endpoint endpoint(MethodDescriptor<?, ?> method) {
    if (rack.isEmpty() || (method != ConsumeServiceGrpc.getFetchMethod() && method != ConsumeServiceGrpc.getSubscribeMethod())) {
      return endpoint();
    }
    discovery.awaitFirstRackSearch();
    return endpoints.inRack().orElseGet(this::endpoint);
  }

  /** The next call goes to another node, unless another thread has failed over already. */
  void failOverFrom(Endpoint failed) {
    endpoints.failOverFrom(failed);
    discovery.refreshSoon();
  }

  /** An idempotent call within the client's timeout. */
  <Q, A> A call(MethodDescriptor<Q, A> method, Q request) {
    return call(method, request, Attempts.within(timeout));
  }

  /**
   * Retries until there is a response, the timeout expires, the gRPC context is cancelled, or the error is permanent.
   */
  <Q, A> A call(MethodDescriptor<Q, A> method, Q request, Attempts attempts) {
    return call(method, request, attempts, response -> { });
  }

  /** {@code check} throws the error that a response contains. A transient one is retried like an error of the call. */
  <Q, A> A call(MethodDescriptor<Q, A> method, Q request, Attempts attempts, Consumer<A> check) {
    Deadline end = after(attempts.total);
    for (int failures = 0; ; ++failures) {
      Endpoint endpoint = endpoint(method);
      try {
        Deadline limit = end.minimum(after(attempts.each));
        Channel channel = attempts.repeatable ? endpoint.channel : endpoint.spare;
        A response = attempts.large
            ? download(endpoint, method, request, limit.timeRemaining(TimeUnit.NANOSECONDS))
            : ClientCalls.blockingUnaryCall(channel, method, CallOptions.DEFAULT.withDeadline(limit), request);
        check.accept(response);
        return response;
      } catch (StatusRuntimeException | FlotillaException thrown) {
        FlotillaException failure = FlotillaException.from(thrown);
        if (failure.retry() == Retry.RETRY_NEVER || Context.current().isCancelled()) {
          throw failure;
        }
        failOverFrom(endpoint);
        long pauseMs = pauseMs(failures, failure);
        boolean harmless = attempts.repeatable || failure.retry() == Retry.RETRY_SAFE;
        if (!harmless || pauseMs >= end.timeRemaining(TimeUnit.MILLISECONDS)) {
          throw failure;
        }
        sleep(pauseMs);
      }
    }
  }

  /** One attempt without a deadline, which a slow link would miss. It times out when the node has been silent. */
  static <Q, A> A download(Endpoint endpoint, MethodDescriptor<Q, A> method, Q request, long silenceNanos) {
    long start = System.nanoTime();
    Future<A> response = endpoint.start(method, request, endpoint.tracked);
    try {
      while (true) {
        try {
          return response.get(silenceNanos - endpoint.nanosSilentSince(start), TimeUnit.NANOSECONDS);
        } catch (TimeoutException timeout) {
          if (endpoint.nanosSilentSince(start) >= silenceNanos) {
            throw noResponse();
          }
        }
      }
    } catch (ExecutionException failure) {
      throw FlotillaException.from(failure);
    } catch (InterruptedException interruption) {
      throw FlotillaException.interrupted();
    } finally {
      response.cancel(false);
    }
  }

  static FlotillaException noResponse() {
    return new FlotillaException(
        "DEADLINE_EXCEEDED", Status.Code.DEADLINE_EXCEEDED, Retry.RETRY_IF_IDEMPOTENT, "no broker answered in time");
  }

  void close() {
    if (login != null) {
      login.close();
    }
    endpoints.close();
    discovery.close();
  }

  /** Jitter, so that the clients of a failed node do not all retry at once. */
  static long pauseMs(int failures, FlotillaException failure) {
    long most = 25L << Math.min(failures, 5);
    return Math.max(failure.retryAfter().toMillis(), ThreadLocalRandom.current().nextLong(most / 2, most));
  }

  interface Wait {
    void run() throws InterruptedException;
  }

  /** An interrupt ends the wait with CANCELLED. */
  static void interruptibly(Wait wait) {
    try {
      wait.run();
    } catch (InterruptedException interruption) {
      throw FlotillaException.interrupted();
    }
  }

  /** An interrupt ends the wait without an error, and stays set. */
  static void untilInterrupted(Wait wait) {
    try {
      wait.run();
    } catch (InterruptedException interruption) {
      Thread.currentThread().interrupt();
    }
  }

  static void sleep(long ms) {
    interruptibly(() -> Thread.sleep(ms));
  }

  static Deadline after(Duration time) {
    return Deadline.after(TimeUnit.NANOSECONDS.convert(time), TimeUnit.NANOSECONDS);
  }

  /** A daemon thread, not started yet. */
  static Thread daemon(String name, Runnable work) {
    Thread thread = new Thread(work, "flotilla " + name);
    thread.setDaemon(true);
    return thread;
  }

  /** One attempt. */
  private LoginResponse logIn(LoginRequest request) {
    Endpoint endpoint = endpoint();
    try {
      return ClientCalls.blockingUnaryCall(
          endpoint.channel, LoginServiceGrpc.getLoginMethod(), CallOptions.DEFAULT.withDeadline(after(LOGIN_ATTEMPT)), request);
    } catch (StatusRuntimeException failure) {
      if (FlotillaException.from(failure).isTransient()) {
        failOverFrom(endpoint);
      }
      throw failure;
    }
  }

  private static List<String> parseAddresses(String given) {
    List<String> addresses =
        Arrays.stream(given.split("[\\s,;]+")).filter(one -> !one.isEmpty()).map(Brokers::parseAddress).toList();
    if (addresses.isEmpty()) {
      throw new IllegalArgumentException("no broker address is given; write HOST:PORT,HOST:PORT");
    }
    return addresses;
  }

  static String parseAddress(String given) {
    if (given.matches("[1-9]\\d{0,4}")) {
      throw new IllegalArgumentException("'" + given + "' is not a valid broker address: the host is missing; write HOST:" + given);
    }
    boolean bareIpv6 = given.indexOf(':') != given.lastIndexOf(':') && !given.startsWith("[");
    Matcher parts = ADDRESS.matcher(bareIpv6 ? "[" + given + "]" : given);
    if (parts.matches()) {
      int port = parts.group(2) == null ? PORT : Integer.parseInt(parts.group(2));
      if (port > 0 && port < 65_536) {
        return parts.group(1) + ":" + port;
      }
    }
    throw new IllegalArgumentException("'" + given + "' is not a valid broker address; write HOST:PORT");
  }

  /** Several of gRPC's jars have service files of the same name, and tools that pack one jar keep only one of each. */
  private static void restoreProviders() {
    NameResolverRegistry resolvers = NameResolverRegistry.getDefaultRegistry();
    if (resolvers.getProviderForScheme("dns") == null) {
      resolvers.register(provider("io.grpc.internal.DnsNameResolverProvider", NameResolverProvider.class));
    }
    LoadBalancerRegistry balancers = LoadBalancerRegistry.getDefaultRegistry();
    if (balancers.getProvider("pick_first") == null) {
      balancers.register(provider("io.grpc.internal.PickFirstLoadBalancerProvider", LoadBalancerProvider.class));
    }
  }

  private static <T> T provider(String name, Class<T> kind) {
    try {
      return kind.cast(Class.forName(name).getConstructor().newInstance());
    } catch (ReflectiveOperationException failure) {
      throw new IllegalStateException("this jar lacks gRPC's service files; pack it with "
          + "ServicesResourceTransformer (shade), metaInf-services (assembly) or mergeServiceFiles (shadow)", failure);
    }
  }
}
