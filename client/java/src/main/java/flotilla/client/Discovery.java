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
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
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
  /** While no node in the client's rack is healthy. */
  private static final long RACK_REFRESH_MS = 3000;
  private static final long FIRST_LOOKUP_MS_MAX = 2000;
  private static final GetMetadataRequest PROBE = GetMetadataRequest.newBuilder().setNodesOnly(true).build();

  private final List<String> bootstrapAddresses;
  private final String rack;
  private final Endpoints endpoints;
  private final Thread thread = Brokers.daemon("discovery", this::run);
  private final Semaphore refreshWanted = new Semaphore(0);
  private final CountDownLatch firstLookup = new CountDownLatch(1);
  private final CountDownLatch firstRackSearch = new CountDownLatch(1);
  private final BlockingQueue<Reply> replies = new LinkedBlockingQueue<>();

  // Owned by the thread.
  private final Map<String, List<String>> lastLookups = new HashMap<>();
  private final Set<Endpoint> bootstrap = new LinkedHashSet<>();
  private final Set<Endpoint> verified = new LinkedHashSet<>();
  private Set<String> advertised = Set.of();
  private String clusterId = "";
  private boolean rackHasNodes;
  private boolean warnedOfRack;

  /** Either {@code metadata} or {@code failure} is null. */
  private record Reply(Endpoint from, GetMetadataResponse metadata, Throwable failure) {}

  Discovery(List<String> bootstrapAddresses, String rack, Endpoints endpoints) {
    this.bootstrapAddresses = bootstrapAddresses;
    this.rack = rack;
    this.endpoints = endpoints;
  }

  void start() {
    thread.start();
  }

  /** Until the names are resolved, gRPC would choose among their addresses, and not fail over from a frozen one. */
  void awaitFirstLookup() {
    awaitOnce(firstLookup);
  }

  /** Until a node in the client's rack has responded, or all nodes have been probed. */
  void awaitFirstRackSearch() {
    awaitOnce(firstRackSearch);
  }

  private static void awaitOnce(CountDownLatch event) {
    if (event.getCount() > 0) {
      Brokers.interruptibly(() -> event.await(FIRST_LOOKUP_MS_MAX, MILLISECONDS));
      event.countDown(); // after a timeout, later calls do not wait again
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
        CountDownLatch response = endpoints.nextResponse();
        boolean allResponded = refresh();
        if (!allResponded && advertised.isEmpty()) {
          // A client that knows no node cannot fail over, so it does not back off.
          response.await(REFRESH_MS_MIN, MILLISECONDS);
          continue;
        }
        Thread.sleep(REFRESH_MS_MIN);
        long waitMs = allResponded ? REFRESH_MS_MAX : pauseMs;
        boolean rackIsDown = rackHasNodes && endpoints.inRack().isEmpty();
        refreshWanted.tryAcquire((rackIsDown ? Math.min(waitMs, RACK_REFRESH_MS) : waitMs) - REFRESH_MS_MIN, MILLISECONDS);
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
        Map<String, String> racks = racksByAddress(reply.metadata);
        for (String address : racks.keySet()) {
          if (current.add(address) && !previous.contains(address)) {
            resolve(address).forEach(endpoint -> probe(endpoint, probed));
          }
        }
        learnRacks(racks);
      }
    }
    if (!current.isEmpty()) {
      firstRackSearch.countDown();
    }
    advertised = current.isEmpty() ? previous : current;
    forgetAllBut(advertised.stream().flatMap(address -> endpointsOf(address).stream()).toList());
    return allResponded;
  }

  private void learnRacks(Map<String, String> racks) {
    if (rack.isEmpty() || racks.isEmpty()) {
      return;
    }
    racks.forEach((address, name) -> endpointsOf(address).forEach(endpoint -> endpoint.inRack = name.equals(rack)));
    endpoints.inRack().ifPresent(found -> firstRackSearch.countDown());
    rackHasNodes = racks.containsValue(rack);
    if (!rackHasNodes && !warnedOfRack) {
      warnedOfRack = true;
      Brokers.LOG.log(Level.WARNING, "no node is in rack {0}, so reads go to any node; compare it with node.rack, also its case", rack);
    }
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
      if (endpoint.inRack) {
        endpoint.probe(endpoint.channel); // metadata does not say whether the node is isolated
      }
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

  private static Map<String, String> racksByAddress(GetMetadataResponse metadata) {
    Map<String, String> racks = new LinkedHashMap<>();
    for (Node node : metadata.getNodesList()) {
      try {
        racks.put(Brokers.parseAddress(node.getClientAddress()), node.getRack());
      } catch (IllegalArgumentException unusable) {
        Brokers.LOG.log(Level.DEBUG, "node {0} is ignored: {1}", node.getNodeId(), unusable.getMessage());
      }
    }
    return racks;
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
