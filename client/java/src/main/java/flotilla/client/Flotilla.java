package flotilla.client;

import flotilla.v1.AdminServiceGrpc;
import flotilla.v1.ClusterServiceGrpc;
import flotilla.v1.GroupServiceGrpc;
import io.grpc.Channel;
import io.grpc.Deadline;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/**
 * A client of one cluster. Any thread may use it.
 *
 * <pre>{@code
 * try (var client = Flotilla.connect("a:9650,b:9650")) {
 *   client.producer("orders").send("customer-7", "two apples");
 *   for (var record : client.consume("orders", "billing")) handle(record);
 * }
 * }</pre>
 */
public final class Flotilla implements AutoCloseable {
  /** Once the program has ended, records are sent for so long. */
  private static final Duration EXIT_PATIENCE = Duration.ofSeconds(5);
  private static final Set<Brokers> OPEN = ConcurrentHashMap.newKeySet();

  static {
    try {
      Runtime.getRuntime().addShutdownHook(new Thread(Flotilla::atExit, "flotilla exit"));
    } catch (IllegalStateException ending) {
      Brokers.LOG.log(System.Logger.Level.DEBUG, "connected while the program ends: only close() sends what is left");
    }
  }

  private final Brokers brokers;

  private Flotilla(Brokers brokers) {
    this.brokers = brokers;
    OPEN.add(brokers);
  }

  /** Takes HOST:PORT, or several with commas between; one of them has to be up. Does not wait for a connection. */
  public static Flotilla connect(String addresses) {
    return connect(addresses, new ConnectOptions());
  }

  /** As {@link #connect(String)}. IllegalArgumentException names an address or an option that cannot be used. */
  public static Flotilla connect(String addresses, ConnectOptions options) {
    return new Flotilla(new Brokers(addresses, options));
  }

  /** Writes to a topic, each record once. Make one for each topic and share it. Fails with TOPIC_NOT_FOUND. */
  public Producer producer(String topic) {
    return producer(topic, new ProducerOptions());
  }

  /** As {@link #producer(String)}. */
  public Producer producer(String topic, ProducerOptions options) {
    return new Producer(brokers, topic, options);
  }

  /** Reads a topic as a member of a group. */
  public GroupConsumer consume(String topic, String group) {
    return consume(List.of(topic), group, new ConsumeOptions());
  }

  /** Reads topics as a member of a group. Topics are names, or beginnings of names followed by "*". */
  public GroupConsumer consume(List<String> topics, String group, ConsumeOptions options) {
    return new GroupConsumer(brokers, topics, group, options);
  }

  /** Waits for the lock with this path, such as "/billing/nightly", and holds it until it is closed or lost. */
  public HeldLock lock(String name) {
    return lock(name, new LockOptions());
  }

  /** As {@link #lock(String)}. */
  public HeldLock lock(String name, LockOptions options) {
    return HeldLock.lock(brokers, name, options);
  }

  /** Waits until this process leads. Those who observe the election see {@code value}: an address, for example. */
  public HeldLock elect(String name, String value) {
    return elect(name, value, new LockOptions());
  }

  /** As {@link #elect(String, String)}. */
  public HeldLock elect(String name, String value, LockOptions options) {
    return HeldLock.elect(brokers, name, value, options);
  }

  /** Topics and their settings. {@link FlotillaException#from} reads what generated stubs throw. */
  public AdminServiceGrpc.AdminServiceBlockingStub admin() {
    return AdminServiceGrpc.newBlockingStub(channel());
  }

  /** Nodes and health. */
  public ClusterServiceGrpc.ClusterServiceBlockingStub cluster() {
    return ClusterServiceGrpc.newBlockingStub(channel());
  }

  /** Consumer groups: their lag, resets. */
  public GroupServiceGrpc.GroupServiceBlockingStub groups() {
    return GroupServiceGrpc.newBlockingStub(channel());
  }

  /** For any other generated stub. Unary calls are repeated where that is safe. */
  public Channel channel() {
    return new RetryingChannel(brokers);
  }

  /** Closes producers, consumers and locks, in this order. Throws when records were not written. */
  @Override
  public void close() {
    FlotillaException first = null;
    for (Producer producer : brokers.producers) {
      try {
        producer.close();
      } catch (FlotillaException failure) {
        if (first == null) {
          first = failure;
        } else {
          first.addSuppressed(failure);
        }
      }
    }
    brokers.consumers.forEach(GroupConsumer::close);
    brokers.locks.forEach(HeldLock::close);
    brokers.close();
    OPEN.remove(brokers);
    if (first != null) {
      throw first;
    }
  }

  /** Locks are left to expire: the threads that work under them run until the very end. */
  private static void atExit() {
    Deadline end = Brokers.after(EXIT_PATIENCE);
    boolean lost = false;
    for (Brokers open : OPEN) {
      for (Producer producer : open.producers) {
        try {
          producer.flush(end);
        } catch (FlotillaException failure) {
          System.err.println("flotilla: " + failure.getMessage());
          lost = true;
        }
      }
    }
    if (lost) {
      Runtime.getRuntime().halt(1); // the only way to set the status from a hook
    }
    OPEN.forEach(open -> open.consumers.forEach(GroupConsumer::close));
  }
}
