package flotilla.client;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import flotilla.v1.ClusterServiceGrpc;
import flotilla.v1.GetMetadataRequest;
import flotilla.v1.GetMetadataResponse;
import flotilla.v1.Node;
import java.lang.System.Logger.Level;
import java.net.Inet6Address;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import java.util.stream.Stream;

/**
 * A thread that keeps {@link Endpoints} current. Each IP address of a bootstrap name is an endpoint. An advertised
 * address becomes one once it has responded with the cluster id of the bootstrap addresses, so an unreachable or
 * foreign address delays no call.
 */
final class Discovery {
  private static final long REFRESH_MS_MIN = 1000;
  private static final long REFRESH_MS_MAX = 30_000;
  private static final long FIRST_LOOKUP_MS_MAX = 2000;
  private static final GetMetadataRequest PROBE = GetMetadataRequest.newBuilder().setNodesOnly(true).build();

  private final List<String> bootstrapAddresses;
  private final Endpoints endpoints;
  private final Thread thread = Brokers.daemon("discovery", this::run);
  private final Semaphore refreshWanted = new Semaphore(0);
  private final CountDownLatch firstLookup = new CountDownLatch(1);
  private final BlockingQueue<Reply> replies = new LinkedBlockingQueue<>();

  // Owned by the thread.
  private final Map<String, List<String>> lastLookups = new HashMap<>();
  private final Set<Endpoint> bootstrap = new LinkedHashSet<>();
  private final Set<Endpoint> verified = new LinkedHashSet<>();
  private Set<String> advertised = Set.of();
  private String clusterId = "";

  /** Either {@code metadata} or {@code failure} is null. */
  private record Reply(Endpoint from, GetMetadataResponse metadata, Throwable failure) {}

  Discovery(List<String> bootstrapAddresses, Endpoints endpoints) {
    this.bootstrapAddresses = bootstrapAddresses;
    this.endpoints = endpoints;
  }

  void start() {
    thread.start();
  }

  /** Until the names are resolved, gRPC would choose among their addresses, and not fail over from a frozen one. */
  void awaitFirstLookup() {
    if (firstLookup.getCount() > 0) {
      Brokers.interruptibly(() -> firstLookup.await(FIRST_LOOKUP_MS_MAX, MILLISECONDS));
      firstLookup.countDown(); // after a timeout, later calls do not wait again
    }
  }

  void refreshSoon() {
    refreshWanted.release();
  }

  void close() {
    thread.interrupt();
  }

  private void run() {
    long pauseMs = REFRESH_MS_MIN;
    try {
      while (true) {
        boolean allResponded = refresh();
        Thread.sleep(REFRESH_MS_MIN);
        refreshWanted.tryAcquire((allResponded ? REFRESH_MS_MAX : pauseMs) - REFRESH_MS_MIN, MILLISECONDS);
        refreshWanted.drainPermits();
        pauseMs = allResponded ? REFRESH_MS_MIN : Math.min(2 * pauseMs, REFRESH_MS_MAX);
      }
    } catch (InterruptedException | FlotillaException closed) {
      firstLookup.countDown();
    }
  }

  /** Probes all endpoints at once, and those that they advertise. Returns whether all have responded. */
  private boolean refresh() throws InterruptedException {
    resolveBootstrap();
    Set<Endpoint> probed = new HashSet<>();
    bootstrap.forEach(endpoint -> probe(endpoint, probed));
    Set<String> previous = advertised;
    previous.forEach(address -> resolve(address).forEach(endpoint -> probe(endpoint, probed)));
    Set<String> current = new LinkedHashSet<>();
    boolean allResponded = true;
    for (int received = 0; received < probed.size(); ++received) {
      Reply reply = replies.take();
      if (reply.failure != null && FlotillaException.from(reply.failure).isTransient()) {
        reply.from.markFailed();
        allResponded = false;
      } else if (reply.failure == null && verify(reply.from, reply.metadata)) {
        for (String address : addressesIn(reply.metadata)) {
          if (current.add(address) && !previous.contains(address)) {
            resolve(address).forEach(endpoint -> probe(endpoint, probed));
          }
        }
      }
    }
    advertised = current.isEmpty() ? previous : current;
    forgetAllBut(advertised.stream().flatMap(address -> endpointsOf(address).stream()).toList());
    return allResponded;
  }

  private void resolveBootstrap() {
    bootstrap.clear();
    for (String address : bootstrapAddresses) {
      List<Endpoint> resolved = resolve(address);
      // Calls to a name that does not resolve fail with an error that says so.
      bootstrap.addAll(resolved.isEmpty() ? List.of(endpoints.open(address, address)) : resolved);
    }
    publish();
    firstLookup.countDown();
  }

  private void probe(Endpoint endpoint, Set<Endpoint> probed) {
    if (probed.add(endpoint)) {
      endpoint.start(ClusterServiceGrpc.getGetMetadataMethod(), PROBE, endpoint.probeOptions())
          .whenComplete((metadata, failure) -> replies.add(new Reply(endpoint, metadata, failure)));
    }
  }

  /** Returns whether the endpoint belongs to the cluster. Only bootstrap endpoints say which cluster that is. */
  private boolean verify(Endpoint endpoint, GetMetadataResponse metadata) {
    String id = metadata.getClusterId();
    if (bootstrap.contains(endpoint) && !id.isEmpty()) {
      if (!id.equals(clusterId)) {
        verified.clear();
      }
      clusterId = id;
      endpoints.failBackTo(endpoint, bootstrap);
    }
    boolean ours = !id.isEmpty() && id.equals(clusterId);
    if (ours) {
      verified.add(endpoint);
    } else {
      verified.remove(endpoint);
    }
    publish();
    return ours;
  }

  private void forgetAllBut(Collection<Endpoint> candidates) {
    verified.retainAll(candidates);
    publish();
    endpoints.retainOnly(Stream.concat(bootstrap.stream(), candidates.stream()).toList());
    lastLookups.keySet().removeIf(address -> !advertised.contains(address) && !bootstrapAddresses.contains(address));
  }

  private void publish() {
    endpoints.publish(Stream.concat(bootstrap.stream(), verified.stream()).distinct().toList());
  }

  private static List<String> addressesIn(GetMetadataResponse metadata) {
    List<String> addresses = new ArrayList<>();
    for (Node node : metadata.getNodesList()) {
      try {
        addresses.add(Brokers.parseAddress(node.getClientAddress()));
      } catch (IllegalArgumentException unusable) {
        Brokers.LOG.log(Level.DEBUG, "node {0} is ignored: {1}", node.getNodeId(), unusable.getMessage());
      }
    }
    return addresses;
  }

  /** An endpoint for each IP address of HOST:PORT. While DNS fails, the last result stays valid. */
  private List<Endpoint> resolve(String address) {
    int colon = address.lastIndexOf(':');
    try {
      lastLookups.put(address, Stream.of(InetAddress.getAllByName(address.substring(0, colon)))
          .map(ip -> ip instanceof Inet6Address ? "[" + ip.getHostAddress() + "]" : ip.getHostAddress())
          .map(host -> host + address.substring(colon)).toList());
    } catch (UnknownHostException unresolved) {
      Brokers.LOG.log(Level.DEBUG, "{0} does not resolve: {1}", address, unresolved.getMessage());
    }
    return endpointsOf(address);
  }

  private List<Endpoint> endpointsOf(String address) {
    return lastLookups.getOrDefault(address, List.of()).stream().map(ip -> endpoints.open(ip, address)).toList();
  }
}
