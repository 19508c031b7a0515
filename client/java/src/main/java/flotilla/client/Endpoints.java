package flotilla.client;

import io.grpc.ChannelCredentials;
import io.grpc.ClientInterceptor;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.stub.MetadataUtils;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;

/** The endpoints that calls may go to, in the order of preference, and the one in use. Any thread may use it. */
final class Endpoints {
  /** For so long after a failure an endpoint ranks behind the others. */
  private static final long PENALTY_NANOS = Duration.ofSeconds(30).toNanos();

  private final ChannelCredentials credentials;
  private final List<ClientInterceptor> headers;
  private final String tlsName;
  private final Map<String, Endpoint> byAddress = new HashMap<>();
  /** Shut down, but perhaps still with calls in flight. */
  private final List<ManagedChannel> draining = new ArrayList<>();
  private List<Endpoint> usable;
  private volatile Endpoint inUse;
  private volatile boolean closed;
  private volatile CountDownLatch response = new CountDownLatch(0);
  /** An isolated node is not left then: it may have the only replica. */
  volatile boolean readsUnreplicated;

  Endpoints(List<String> bootstrap, ConnectOptions options, String rack, ClientInterceptor bearer) {
    credentials = options.credentials();
    Metadata rackHeader = new Metadata();
    rackHeader.put(Metadata.Key.of("flotilla-rack", Metadata.ASCII_STRING_MARSHALLER), rack);
    headers = rack.isEmpty() ? List.of(bearer) : List.of(bearer, MetadataUtils.newAttachHeadersInterceptor(rackHeader));
    tlsName = options.ca == null ? null : options.tlsName;
    publish(bootstrap.stream().map(address -> open(address, address)).toList());
  }

  /** Throws CLOSED. */
  Endpoint inUse() {
    checkOpen();
    return inUse;
  }

  /** Throws CLOSED. */
  synchronized List<Endpoint> usable() {
    checkOpen();
    return usable;
  }

  /** Opens when any endpoint responds to a call other than a probe. Only the latest one that was returned does. */
  CountDownLatch nextResponse() {
    response = new CountDownLatch(1);
    return response;
  }

  /** A healthy endpoint in the client's rack. */
  synchronized Optional<Endpoint> inRack() {
    return usable.stream().filter(endpoint -> endpoint.inRack && endpoint.isHealthy() && (!endpoint.isolated || readsUnreplicated))
        .min(Comparator.comparingInt(endpoint -> endpoint.rank));
  }

  /** The endpoint of {@code address}, which {@code name} resolves to. It is not used until it is published. */
  synchronized Endpoint open(String address, String name) {
    checkOpen();
    String authority = tlsName == null ? name : tlsName;
    return byAddress.computeIfAbsent(address, key -> new Endpoint(key, authority, credentials, headers, () -> response.countDown()));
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

  /** The failure detector's verdict. Throws CLOSED. */
  synchronized void leave(Endpoint failed, Endpoint witness) {
    if (usable().contains(failed) && usable.contains(witness)) {
      inUse = inUse == failed ? witness : inUse;
      failed.avoid();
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
    draining.removeIf(ManagedChannel::isTerminated);
    byAddress.values().stream().filter(endpoint -> !kept.contains(endpoint))
        .forEach(endpoint -> draining.addAll(List.of(endpoint.channel.shutdown(), endpoint.spare.shutdown())));
    byAddress.values().retainAll(kept);
  }

  synchronized void close() {
    closed = true;
    retainOnly(List.of());
    draining.forEach(ManagedChannel::shutdownNow);
  }

  /** The first endpoint without a recent failure, or else the one whose failure is the oldest. Avoided ones come last. */
  private Endpoint best() {
    List<Endpoint> live = usable.stream().filter(endpoint -> !endpoint.isAvoided()).toList();
    List<Endpoint> candidates = live.isEmpty() ? usable : live;
    return Collections.max(candidates,
        Comparator.comparingLong(endpoint -> Math.min(endpoint.nanosSinceFailure(), PENALTY_NANOS)));
  }

  private void checkOpen() {
    if (closed) {
      throw FlotillaException.closed("client");
    }
  }
}
