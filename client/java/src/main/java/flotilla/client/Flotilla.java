package flotilla.client;

import flotilla.v1.AdminServiceGrpc;
import flotilla.v1.ClusterServiceGrpc;
import flotilla.v1.CreateTopicRequest;
import flotilla.v1.GroupServiceGrpc;
import flotilla.v1.QueueServiceGrpc;
import flotilla.v1.TopicRef;
import flotilla.v1.TransactionServiceGrpc;
import io.grpc.Channel;
import io.grpc.Deadline;
import io.grpc.StatusRuntimeException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/**
 * A client of one cluster. Any thread may use it.
 *
 * <pre>{@code
 * try (var client = Flotilla.connect("a:9650,b:9650")) {
 *   client.producer("orders").send("customer-7", "two apples");
 *   client.consume("orders", "billing").run(record -> handle(record));
 * }
 * }</pre>
 */
public final class Flotilla implements AutoCloseable {
  /** At exit, records are sent for this long. */
  private static final Duration EXIT_TIMEOUT = Duration.ofSeconds(5);
  /** How long closing waits for the body of a {@code for} loop, which may have been left long ago. */
  private static final Duration LOOP_TIMEOUT = Duration.ofSeconds(5);
  private static final Set<Brokers> OPEN = ConcurrentHashMap.newKeySet();

  static {
    try {
      Runtime.getRuntime().addShutdownHook(new Thread(Flotilla::atExit, "flotilla exit"));
    } catch (IllegalStateException ending) {
      Brokers.LOG.log(System.Logger.Level.DEBUG, "connected while the program ends: only close() sends what is left");
    }
  }

  private final Brokers brokers;
  private final AtomicWriter atomicWriter;
  private final Map<String, CompactedTopic> compactedTopics = new ConcurrentHashMap<>();

  private Flotilla(Brokers brokers) {
    this.brokers = brokers;
    atomicWriter = new AtomicWriter(brokers);
    OPEN.add(brokers);
  }

  /**
   * Takes HOST:PORT, or several with commas between; one of them has to be up. The client discovers the other nodes in
   * the background. Does not wait for a connection.
   */
  public static Flotilla connect(String addresses) {
    return connect(addresses, new ConnectOptions());
  }

  /** As {@link #connect(String)}. IllegalArgumentException names an address or an option that cannot be used. */
  public static Flotilla connect(String addresses, ConnectOptions options) {
    return new Flotilla(new Brokers(addresses, options));
  }

  /** Writes to a topic, each record exactly once. Make one for each topic and share it. Fails with TOPIC_NOT_FOUND. */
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

  /** As {@link #consume(String, String)}. */
  public GroupConsumer consume(String topic, String group, ConsumeOptions options) {
    return consume(List.of(topic), group, options);
  }

  /** Reads topics as a member of a group. Topics are names, or prefixes followed by "*". */
  public GroupConsumer consume(List<String> topics, String group, ConsumeOptions options) {
    return new GroupConsumer(brokers, topics, group, options);
  }

  /**
   * Exactly-once processing as a member of a group, until {@link #close}. When the body returns, the records that it
   * has sent and the batch's offsets are committed in one transaction. A batch that was not committed is redelivered,
   * so the body may run more than once for a record. An exception of the body, or a permanent error of a commit, is
   * thrown; nothing of that batch is committed.
   */
  public <E extends Exception> void process(ProcessOptions options, Transaction.BatchBody<E> body) throws E {
    try (GroupConsumer consumer = consume(options.topics, options.group, options.consumer)) {
      consumer.runBatches(batch -> consumer.transact(transaction -> body.run(batch, transaction)));
    }
  }

  /** A worker of a work queue: {@code client.worker("mailer", "mails").run(job -> send(job.valueText()))}. */
  public Worker worker(String queue, String topic) {
    return worker(queue, List.of(topic), new WorkerOptions());
  }

  /** As {@link #worker(String, String)}. Topics are names, or prefixes followed by "*". */
  public Worker worker(String queue, List<String> topics, WorkerOptions options) {
    return new Worker(brokers, queue, topics, options);
  }

  /**
   * An atomic write: commits all records that the body sends, or none. An exception of the body commits nothing. After
   * a failure with RETRY_IF_IDEMPOTENT the outcome is unknown. It uses a generated transactional id with the prefix
   * "atomic-".
   */
  public <E extends Exception> void transact(Transaction.Body<E> body) throws E {
    atomicWriter.commit(Transaction.collectWrites(body));
  }

  /** As {@link #transact(Transaction.Body)}, with a transactional id that only one caller may use at a time. */
  public <E extends Exception> void transact(String transactionalId, Transaction.Body<E> body) throws E {
    if (transactionalId.isEmpty()) {
      throw new IllegalArgumentException("transactionalId is empty; give a name, or omit it for a generated one");
    }
    atomicWriter.commit(transactionalId, Transaction.collectWrites(body));
  }

  /** Reads a topic without a group, from its earliest record. Fails with TOPIC_NOT_FOUND. */
  public TopicReader read(String topic) {
    return read(topic, new ReadOptions());
  }

  /** As {@link #read(String)}. The start offsets are looked up before it returns. */
  public TopicReader read(String topic, ReadOptions options) {
    return new TopicReader(brokers, topic, options);
  }

  /** Reads and writes a compacted topic by key. */
  public CompactedTopic compacted(String topic) {
    return compactedTopics.computeIfAbsent(topic, name -> new CompactedTopic(brokers, name));
  }

  /** Creates a topic with the cluster's defaults. Returns false if it already exists. */
  public boolean createTopic(String name) {
    return createTopic(name, new TopicOptions());
  }

  /** As {@link #createTopic(String)}. The settings of an existing topic are not compared. */
  public boolean createTopic(String name, TopicOptions options) {
    CreateTopicRequest request = options.request.clone().setTopic(TopicRef.newBuilder().setName(name)).build();
    try {
      admin().createTopic(request);
      return true;
    } catch (StatusRuntimeException status) {
      FlotillaException failure = FlotillaException.from(status);
      if (failure.reason().equals("TOPIC_EXISTS")) {
        return false;
      }
      throw failure;
    }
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

  /** Transactions of several calls, and their outcomes. */
  public TransactionServiceGrpc.TransactionServiceBlockingStub transactions() {
    return TransactionServiceGrpc.newBlockingStub(channel());
  }

  /** Work queues: their counts, settings and redrives. */
  public QueueServiceGrpc.QueueServiceBlockingStub queues() {
    return QueueServiceGrpc.newBlockingStub(channel());
  }

  /** For any other generated stub. Unary calls are repeated where that is safe. */
  public Channel channel() {
    return new RetryingChannel(brokers);
  }

  /**
   * Stops all loops, and waits for the records that other threads are processing: 30 s for a handler, 5 s for the body
   * of a {@code for} loop or a batch of {@code poll}. Handlers can still send. Then it closes consumers, producers and
   * locks, in this order. Throws for records that were not written, unless their futures have reported that.
   * Workers are stopped like loops. If a worker's own handler calls this, its running jobs are redelivered: use
   * {@link Worker#stop} there.
   */
  @Override
  public void close() {
    stopLoops(List.copyOf(brokers.consumers), List.copyOf(brokers.workers), RecordSource.HANDLER_TIMEOUT, LOOP_TIMEOUT);
    List<RuntimeException> failures = new ArrayList<>();
    // What handlers have sent is written before their records are committed.
    Deadline never = Brokers.after(Brokers.FOREVER);
    brokers.producers.forEach(producer -> collect(failures, () -> producer.awaitDelivery(never)));
    brokers.consumers.forEach(consumer -> collect(failures, consumer::closeNow));
    brokers.producers.forEach(producer -> collect(failures, producer::close));
    brokers.locks.forEach(HeldLock::close);
    brokers.close();
    OPEN.remove(brokers);
    if (!failures.isEmpty()) {
      RuntimeException first = failures.getFirst();
      failures.stream().filter(other -> other != first).forEach(first::addSuppressed);
      throw first;
    }
  }

  private static void collect(List<RuntimeException> failures, Runnable step) {
    try {
      step.run();
    } catch (RuntimeException failure) {
      failures.add(failure);
    }
  }

  private static void stopLoops(
      List<RecordSource> consumers, List<Worker> workers, Duration handlerTimeout, Duration loopTimeout) {
    workers.forEach(Worker::stop);
    consumers.forEach(RecordSource::stop);
    Deadline handlerEnd = Brokers.after(handlerTimeout);
    Deadline loopEnd = Brokers.after(loopTimeout);
    consumers.forEach(consumer -> consumer.awaitProcessed(handlerEnd, loopEnd));
    workers.forEach(worker -> worker.awaitEnd(handlerEnd));
  }

  /** Locks are left to expire: the threads that work under them run until the very end. */
  private static void atExit() {
    List<RecordSource> consumers =
        OPEN.stream().flatMap(open -> open.consumers.stream()).filter(consumer -> !consumer.isExiting()).toList();
    List<Worker> workers = OPEN.stream().flatMap(open -> open.workers.stream()).toList();
    runAtMost(EXIT_TIMEOUT, () -> stopLoops(consumers, workers, EXIT_TIMEOUT, Duration.ZERO));
    Deadline end = Brokers.after(EXIT_TIMEOUT);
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
    runAtMost(RecordSource.HANDLER_TIMEOUT, () -> consumers.forEach(RecordSource::closeNow));
  }

  /** A rebalance callback that hangs must not keep the program from ending. */
  private static void runAtMost(Duration limit, Runnable work) {
    Thread thread = Brokers.daemon("exit", work);
    thread.start();
    Brokers.untilInterrupted(() -> thread.join(limit.toMillis()));
  }
}
