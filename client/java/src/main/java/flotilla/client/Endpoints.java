package flotilla.client;

import io.grpc.ChannelCredentials;
import io.grpc.ClientInterceptor;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** The endpoints that calls may go to, in the order of preference, and the one in use. Any thread may use it. */
final class Endpoints {
  /** For so long after a failure an endpoint ranks behind the others. */
  private static final long PENALTY_NANOS = Duration.ofSeconds(30).toNanos();

  private final ChannelCredentials credentials;
  private final ClientInterceptor bearer;
  private final String tlsName;
  private final Map<String, Endpoint> byAddress = new HashMap<>();
  /** Shut down, but perhaps still with calls in flight. */
  private final List<Endpoint> draining = new ArrayList<>();
  private List<Endpoint> usable;
  private volatile Endpoint inUse;
  private volatile boolean closed;

  Endpoints(List<String> bootstrap, ConnectOptions options, ClientInterceptor bearer) {
    credentials = options.credentials();
    this.bearer = bearer;
    tlsName = options.ca == null ? null : options.tlsName;
    publish(bootstrap.stream().map(address -> open(address, address)).toList());
  }

  /** Throws CLOSED. */
  Endpoint inUse() {
    checkOpen();
    return inUse;
  }

  /** The endpoint of {@code address}, which {@code name} resolves to. It is not used until it is published. */
  synchronized Endpoint open(String address, String name) {
    checkOpen();
    String authority = tlsName == null ? name : tlsName;
    return byAddress.computeIfAbsent(address, key -> new Endpoint(key, authority, credentials, bearer));
  }

  synchronized void publish(List<Endpoint> endpoints) {
    usable = endpoints;
    if (inUse == null || !usable.contains(inUse)) {
      inUse = best();
    }
  }

  /** Fails over to the best other endpoint, unless another thread has done so already. */
  synchronized void failOverFrom(Endpoint failed) {
    failed.markFailed();
    if (inUse == failed) {
      inUse = best();
    }
  }

  /** Goes back to a bootstrap endpoint that has responded, unless one of {@code bootstrap} is in use. */
  synchronized void failBackTo(Endpoint healthy, Collection<Endpoint> bootstrap) {
    if (!bootstrap.contains(inUse) && healthy.nanosSinceFailure() >= PENALTY_NANOS) {
      inUse = healthy;
    }
  }

  /** Shuts down all other endpoints. Their calls in flight may finish. */
  synchronized void retainOnly(Collection<Endpoint> kept) {
    draining.removeIf(endpoint -> endpoint.channel.isTerminated());
    byAddress.values().stream().filter(endpoint -> !kept.contains(endpoint)).forEach(draining::add);
    byAddress.values().retainAll(kept);
    draining.forEach(endpoint -> endpoint.channel.shutdown());
  }

  synchronized void close() {
    closed = true;
    byAddress.values().forEach(endpoint -> endpoint.channel.shutdownNow());
    draining.forEach(endpoint -> endpoint.channel.shutdownNow());
  }

  /** The first endpoint without a recent failure, or else the one whose failure is the oldest. */
  private Endpoint best() {
    Endpoint oldest = usable.get(0);
    for (Endpoint endpoint : usable) {
      if (endpoint.nanosSinceFailure() >= PENALTY_NANOS) {
        return endpoint;
      }
      if (endpoint.nanosSinceFailure() > oldest.nanosSinceFailure()) {
        oldest = endpoint;
      }
    }
    return oldest;
  }

  private void checkOpen() {
    if (closed) {
      throw FlotillaException.closed("client");
    }
  }
}
