import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BiConsumer;
import java.util.function.BooleanSupplier;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** The load generator of queue_bench.py for Kafka's share groups. Its commands are those of go/queue_load/main.go. */
public class QueueLoad {
  static final int VALUE_BYTES = 100;
  static final int KEYS = 10_000;
  // A batch of just over 100 records, because a share consumer is fastest when it acquires whole batches.
  static final int FILL_BATCH_BYTES = 11_600;
  static final Duration POLL_WAIT = Duration.ofMillis(200);
  // Longer than for the others: the members get their assignments with their heartbeats.
  static final Duration WARM_UP = Duration.ofSeconds(1);
  static final Duration TIMEOUT = Duration.ofMinutes(2);

  final String addresses;
  final Admin admin;

  QueueLoad(String addresses) {
    this.addresses = addresses;
    this.admin = Admin.create(Map.of("bootstrap.servers", addresses));
  }

  static void fail(Throwable error) {
    error.printStackTrace();
    Runtime.getRuntime().halt(1);
  }

  static void await(String what, BooleanSupplier holds) throws InterruptedException {
    for (long deadline = System.nanoTime() + TIMEOUT.toNanos(); !holds.getAsBoolean(); Thread.sleep(5)) {
      if (System.nanoTime() > deadline) throw new IllegalStateException("timed out waiting until " + what);
    }
  }

  KafkaProducer<byte[], byte[]> createTopic(String topic, int lingerMs) throws Exception {
    admin.createTopics(List.of(new NewTopic(topic, 1, (short) 3))).all().get();
    await(topic + " has a leader", () -> hasLeader(topic));
    Map<String, Object> config = Map.of("bootstrap.servers", addresses, "linger.ms", lingerMs, "batch.size", FILL_BATCH_BYTES);
    return new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
  }

  boolean hasLeader(String topic) {
    var latest = Map.of(new TopicPartition(topic, 0), OffsetSpec.latest());
    return admin.listOffsets(latest).all().toCompletionStage().handle((offsets, error) -> error == null).toCompletableFuture().join();
  }

  /** The value begins with the current time. */
  static void produce(KafkaProducer<byte[], byte[]> producer, String topic) {
    byte[] key = Integer.toString(KEYS + ThreadLocalRandom.current().nextInt(KEYS)).getBytes();
    byte[] value = ByteBuffer.allocate(VALUE_BYTES).putLong(System.nanoTime()).array();
    producer.send(new ProducerRecord<>(topic, key, value), (metadata, error) -> {
      if (error != null) fail(error);
    });
  }

  /** The members of a new share group. A poll acknowledges the records of the previous one. */
  class Workers {
    final AtomicLong confirmed = new AtomicLong();
    final List<Thread> threads = new ArrayList<>();
    volatile boolean stopping;

    Workers(String topic, String group, int count, int batch, BiConsumer<Integer, ConsumerRecords<byte[], byte[]>> handler)
        throws Exception {
      var earliest = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
      admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, group), List.of(earliest))).all().get();
      Map<String, Object> config = Map.of("bootstrap.servers", addresses, "group.id", group, "max.poll.records", batch,
          "share.acquire.mode", batch == 1 ? "record_limit" : "batch_optimized");
      for (int i = 0; i < count; i++) {
        int number = i;
        threads.add(new Thread(() -> work(topic, config, number, handler)));
      }
      threads.forEach(Thread::start);
    }

    void work(String topic, Map<String, Object> config, int number, BiConsumer<Integer, ConsumerRecords<byte[], byte[]>> handler) {
      try (var consumer = new KafkaShareConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
        consumer.setAcknowledgementCommitCallback((offsets, error) -> {
          if (error == null) offsets.values().forEach(acknowledged -> confirmed.addAndGet(acknowledged.size()));
        });
        consumer.subscribe(List.of(topic));
        while (!stopping) handler.accept(number, consumer.poll(POLL_WAIT));
      }
    }

    void stop() throws InterruptedException {
      stopping = true;
      for (Thread thread : threads) thread.join();
    }
  }

  List<Double> fill(String topic, int jobs) throws Exception {
    try (var producer = createTopic(topic, 1000)) {
      for (int i = 0; i < jobs; i++) produce(producer, topic);
    }
    return List.of();
  }

  List<Double> drain(String topic, String group, int count, int batch, int jobs, int seconds) throws Exception {
    var ready = new CountDownLatch(count);
    var begin = new Semaphore(0);
    var started = new boolean[count];
    var workers = new Workers(topic, group, count, batch, (number, records) -> {
      if (started[number] || records.isEmpty()) return;
      started[number] = true;
      ready.countDown();
      begin.acquireUninterruptibly();
    });
    await("every worker has jobs; is the backlog too small?", () -> ready.getCount() == 0);
    long began = System.nanoTime();
    begin.release(count);
    while (System.nanoTime() - began < TimeUnit.SECONDS.toNanos(seconds) && workers.confirmed.get() < jobs * 9L / 10) Thread.sleep(10);
    double rate = workers.confirmed.get() * 1e9 / (System.nanoTime() - began);
    workers.stop();
    return List.of(rate);
  }

  record Delivery(long sentNanos, long takenNanos) {}

  List<Double> latency(String topic, int count, int rate, int seconds) throws Exception {
    try (var producer = createTopic(topic, 0)) {
      var deliveries = new ConcurrentLinkedQueue<Delivery>();
      var workers = new Workers(topic, topic, count, 1, (number, records) -> {
        long now = System.nanoTime();
        records.forEach(record -> deliveries.add(new Delivery(ByteBuffer.wrap(record.value()).getLong(), now)));
      });
      produce(producer, topic);
      await("the first job is taken", () -> !deliveries.isEmpty());

      var produced = new AtomicLong(1);
      long began = System.nanoTime() + WARM_UP.toNanos();
      for (long due = System.nanoTime(); due < began + TimeUnit.SECONDS.toNanos(seconds); due += 1_000_000_000L / rate) {
        LockSupport.parkNanos(due - System.nanoTime());
        produce(producer, topic);
        produced.incrementAndGet();
      }
      await("all jobs are taken", () -> deliveries.size() >= produced.get());
      workers.stop();
      return deliveries.stream().filter(job -> job.sentNanos >= began).map(job -> (job.takenNanos - job.sentNanos) / 1e6).toList();
    }
  }

  List<Double> run(String[] words) throws Exception {
    return switch (words[0]) {
      case "fill" -> fill(words[1], number(words[2]));
      case "drain" -> drain(words[1], words[2], number(words[3]), number(words[4]), number(words[6]), number(words[7]));
      case "latency" -> latency(words[1], number(words[2]), number(words[3]), number(words[4]));
      default -> throw new IllegalArgumentException("unknown command " + words[0]);
    };
  }

  static int number(String word) {
    return Integer.parseInt(word);
  }

  public static void main(String[] arguments) throws Exception {
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
    var output = System.out;
    System.setOut(System.err); // for the client's log
    var load = new QueueLoad(arguments[0]);
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      output.println(load.run(line.split(" ")).stream().map(String::valueOf).collect(Collectors.joining(" ")));
    }
  }
}
