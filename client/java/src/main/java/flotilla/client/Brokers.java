package flotilla.client;

import flotilla.v1.Retry;
import io.grpc.CallOptions;
import io.grpc.Context;
import io.grpc.Deadline;
import io.grpc.Grpc;
import io.grpc.LoadBalancerProvider;
import io.grpc.LoadBalancerRegistry;
import io.grpc.ManagedChannel;
import io.grpc.ManagedChannelBuilder;
import io.grpc.MethodDescriptor;
import io.grpc.NameResolverProvider;
import io.grpc.NameResolverRegistry;
import io.grpc.StatusRuntimeException;
import io.grpc.stub.ClientCalls;
import io.grpc.stub.MetadataUtils;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The brokers that were named, one of them in use. Any node serves any call, so a failure moves on to the next. */
final class Brokers {
  /** The largest record that a topic can allow, and what is around it. */
  static final int RECEIVE_BYTES_MAX = 40 << 20;
  static final Duration FOREVER = Duration.ofDays(36_500);
  /** A node that does not answer in this time is left for the next one: it may be frozen. */
  static final Duration ATTEMPT = Duration.ofSeconds(10);
  static final System.Logger LOG = System.getLogger("flotilla");

  private static final int PORT = 9650;
  private static final Pattern ADDRESS = Pattern.compile("(\\[[\\p{XDigit}:.]+]|[\\w.-]+)(?::(\\d{1,5}))?");

  final Duration timeout;
  /** What is open, and is closed with the client. */
  final Set<Producer> producers = ConcurrentHashMap.newKeySet();
  final Set<GroupConsumer> consumers = ConcurrentHashMap.newKeySet();
  final Set<HeldLock> locks = ConcurrentHashMap.newKeySet();
  private final List<ManagedChannel> channels;
  private final AtomicInteger inUse = new AtomicInteger();

  /** How long to try a call. {@code repeatable}: a second time does no harm. */
  record Attempts(Duration total, Duration each, boolean repeatable) {
    static Attempts within(Duration total) {
      return new Attempts(total, ATTEMPT, true);
    }
  }

  Brokers(String addresses, ConnectOptions options) {
    restoreProviders();
    timeout = options.timeout;
    channels = parseAddresses(addresses).stream().map(address -> open(address, options)).toList();
  }

  ManagedChannel channel() {
    return channels.get(inUse.get());
  }

  /** The next call goes to the next node, unless another thread has moved on already. */
  void moveOnFrom(ManagedChannel failed) {
    int at = channels.indexOf(failed);
    inUse.compareAndSet(at, (at + 1) % channels.size());
    failed.resetConnectBackoff(); // gRPC would wait up to two minutes before it tries a node again
  }

  /** Asks until there is an answer, the time is up, the gRPC context is cancelled, or asking again is of no use. */
  <Q, A> A call(MethodDescriptor<Q, A> method, Q request, Attempts attempts) {
    Deadline end = after(attempts.total);
    for (int failures = 0; ; ++failures) {
      ManagedChannel channel = channel();
      if (channel.isShutdown()) {
        throw FlotillaException.closed("client");
      }
      try {
        CallOptions options = CallOptions.DEFAULT.withDeadline(end.minimum(after(attempts.each)));
        return ClientCalls.blockingUnaryCall(channel, method, options, request);
      } catch (StatusRuntimeException status) {
        FlotillaException failure = FlotillaException.from(status);
        if (failure.retry() == Retry.RETRY_NEVER || Context.current().isCancelled()) {
          throw failure;
        }
        moveOnFrom(channel);
        long pauseMs = pauseMs(failures, failure);
        boolean harmless = attempts.repeatable || failure.retry() == Retry.RETRY_SAFE;
        if (!harmless || pauseMs >= end.timeRemaining(TimeUnit.MILLISECONDS)) {
          throw failure;
        }
        sleep(pauseMs);
      }
    }
  }

  void close() {
    channels.forEach(ManagedChannel::shutdownNow);
  }

  /** A little random, lest all clients of a node that failed come back in the same moment. */
  static long pauseMs(int failures, FlotillaException failure) {
    long most = 25L << Math.min(failures, 5);
    return Math.max(failure.retryAfter().toMillis(), ThreadLocalRandom.current().nextLong(most / 2, most));
  }

  static void sleep(long ms) {
    try {
      Thread.sleep(ms);
    } catch (InterruptedException interruption) {
      throw FlotillaException.interrupted();
    }
  }

  static Deadline after(Duration time) {
    return Deadline.after(TimeUnit.NANOSECONDS.convert(time), TimeUnit.NANOSECONDS);
  }

  /** A thread that keeps no program from ending. It is not started yet. */
  static Thread daemon(String name, Runnable work) {
    Thread thread = new Thread(work, "flotilla " + name);
    thread.setDaemon(true);
    return thread;
  }

  private static List<String> parseAddresses(String given) {
    List<String> addresses =
        Arrays.stream(given.split("[\\s,;]+")).filter(one -> !one.isEmpty()).map(Brokers::parseAddress).toList();
    if (addresses.isEmpty()) {
      throw new IllegalArgumentException("no address of a broker is given; write HOST:PORT,HOST:PORT");
    }
    return addresses;
  }

  private static String parseAddress(String given) {
    boolean bareIpv6 = given.indexOf(':') != given.lastIndexOf(':') && !given.startsWith("[");
    Matcher parts = ADDRESS.matcher(bareIpv6 ? "[" + given + "]" : given);
    if (parts.matches()) {
      int port = parts.group(2) == null ? PORT : Integer.parseInt(parts.group(2));
      if (port > 0 && port < 65_536) {
        return parts.group(1) + ":" + port;
      }
    }
    throw new IllegalArgumentException("'" + given + "' is no address of a broker; write HOST:PORT");
  }

  private static ManagedChannel open(String address, ConnectOptions options) {
    String target = "dns:///" + address.replace("[", "%5B").replace("]", "%5D");
    ManagedChannelBuilder<?> builder = Grpc.newChannelBuilder(target, options.credentials())
        .keepAliveTime(10, TimeUnit.SECONDS) // brokers allow no more pings than this
        .keepAliveTimeout(4, TimeUnit.SECONDS)
        .maxInboundMessageSize(RECEIVE_BYTES_MAX)
        .disableRetry() // what may be repeated is known only here
        .disableServiceConfigLookUp()
        .proxyDetector(server -> null)
        .intercept(MetadataUtils.newAttachHeadersInterceptor(options.headers()));
    return (options.ca == null ? builder : builder.overrideAuthority(options.tlsName)).build();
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
