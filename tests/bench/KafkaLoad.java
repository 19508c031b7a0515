import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.LongStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The load generator of compare.py for Kafka and the gateway. Its commands are those of go/nats_load/main.go, and `create` also takes
 * durable=0|1. A failed command prints "error" and the reason, and the JVM stays warm for the next one.
 */
public class KafkaLoad {
  // A broker handles one request of a connection at a time, so many unbatched records in flight need many producers.
  static final int IN_FLIGHT_PER_PRODUCER = 4;
  // A shorter sleep would overshoot. `flotilla perf` has the same threshold.
  static final long SLEEP_MIN_NS = 60_000;
  static final Duration POLL_TIMEOUT = Duration.ofMillis(100);
  static final Duration RECEIVE_TIMEOUT = Duration.ofSeconds(20);

  record Arguments(Map<String, String> values) {
    static Arguments parse(String[] words) {
      var values = new HashMap<String, String>();
      for (int i = 1; i < words.length; i++) values.put(words[i].split("=")[0], words[i].split("=")[1]);
      return new Arguments(values);
    }

    String topic() {
      return values.get("topic");
    }

    int number(String key) {
      return Integer.parseInt(values.get(key));
    }

    long durationNs() {
      return (long) (Double.parseDouble(values.get("seconds")) * 1e9);
    }

    Map<String, Object> clientConfig() {
      // The kernel sizes the socket buffers, as it does for the other systems' clients.
      return new HashMap<>(Map.of("bootstrap.servers", values.get("addresses"), "send.buffer.bytes", -1, "receive.buffer.bytes", -1,
          "enable.metrics.push", false, "metric.reporters", "", "retry.backoff.ms", 20));
    }
  }

  /** One run of a workload. */
  static class Run implements AutoCloseable {
    final Arguments arguments;
    final byte[] value;
    final List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();
    // Has a producer once for each further record that it may have in flight.
    final BlockingQueue<KafkaProducer<byte[], byte[]>> slots = new LinkedBlockingQueue<>();
    final LongStream.Builder ackLatenciesNs = LongStream.builder();
    volatile Exception failure;
    long lastAckNs;

    Run(Arguments arguments) {
      this.arguments = arguments;
      this.value = new byte[arguments.number("record_bytes")];
      new Random(1).nextBytes(value);
    }

    /** Returns when every producer has written to every partition, so that connecting is not measured. */
    void connect() throws Exception {
      var config = arguments.clientConfig();
      config.putAll(Map.of("acks", "all", "enable.idempotence", arguments.number("idempotent") == 1,
          "linger.ms", arguments.number("linger_ms"), "batch.size", arguments.number("batch_bytes"),
          "buffer.memory", arguments.number("buffer_bytes")));
      // Further requests would only queue at the broker, which doubles the p99.
      if (arguments.number("end_to_end") == 1) config.put("max.in.flight.requests.per.connection", 1);
      int inFlight = arguments.number("in_flight");
      while (producers.size() < Math.max(1, inFlight / IN_FLIGHT_PER_PRODUCER)) {
        producers.add(new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer()));
      }
      for (int i = 0; i < inFlight; i++) slots.add(producers.get(i % producers.size()));
      for (var producer : producers) {
        for (int partition = 0; partition < arguments.number("partitions"); partition++) {
          producer.send(new ProducerRecord<>(arguments.topic(), partition, null, value), (metadata, error) -> noteFailure(error));
        }
      }
      flush();
    }

    void noteFailure(Exception error) {
      if (error != null) failure = error;
    }

    synchronized void acknowledge(long dueNs) {
      lastAckNs = System.nanoTime();
      ackLatenciesNs.add(lastAckNs - dueNs);
    }

    void flush() throws Exception {
      producers.forEach(KafkaProducer::flush);
      if (failure != null) throw failure;
    }

    /** Returns the seconds until the last acknowledgement. A value begins with its due time, which a late record keeps. */
    double produce() throws Exception {
      long records = arguments.number("records"), rate = arguments.number("rate"), durationNs = arguments.durationNs();
      boolean limited = arguments.number("in_flight") > 0;
      var topic = arguments.topic();
      long startNs = System.nanoTime();
      for (long sent = 0; failure == null; sent++) {
        var producer = limited ? slots.take() : producers.get(0);
        long dueNs = rate > 0 ? startNs + sent * 1_000_000_000 / rate : System.nanoTime();
        if (records > 0 ? sent == records : dueNs - startNs >= durationNs) break;
        while (rate > 0 && dueNs - System.nanoTime() > SLEEP_MIN_NS) LockSupport.parkNanos(dueNs - System.nanoTime());
        ByteBuffer.wrap(value).putLong(dueNs);
        producer.send(new ProducerRecord<>(topic, value), (metadata, error) -> {
          noteFailure(error);
          acknowledge(dueNs);
          if (limited) slots.add(producer);
        });
      }
      flush();
      return (lastAckNs - startNs) / 1e9;
    }

    /** Returns when a consumer is at the end of partition 0. The task returns the latencies of the records that the schedule has. */
    FutureTask<LongStream> startConsumer() {
      var consumer = new KafkaConsumer<>(arguments.clientConfig(), new ByteArrayDeserializer(), new ByteArrayDeserializer());
      var partition = new TopicPartition(arguments.topic(), 0);
      consumer.assign(List.of(partition));
      consumer.seek(partition, consumer.endOffsets(List.of(partition)).get(partition) - 1);
      long deadlineNs = System.nanoTime() + arguments.durationNs() + RECEIVE_TIMEOUT.toNanos();
      receive(consumer, 1, deadlineNs);
      long count = (arguments.durationNs() * arguments.number("rate") + 999_999_999) / 1_000_000_000;
      var task = new FutureTask<>(() -> {
        try (consumer) {
          return receive(consumer, count, deadlineNs);
        }
      });
      new Thread(task).start();
      return task;
    }

    static LongStream receive(KafkaConsumer<byte[], byte[]> consumer, long count, long deadlineNs) {
      var latenciesNs = LongStream.builder();
      for (long received = 0; received < count; ) {
        if (System.nanoTime() > deadlineNs) throw new IllegalStateException("received only " + received + " of " + count + " records");
        for (var record : consumer.poll(POLL_TIMEOUT)) {
          latenciesNs.add(System.nanoTime() - ByteBuffer.wrap(record.value()).getLong());
          received++;
        }
      }
      return latenciesNs.build();
    }

    String measure() throws Exception {
      connect();
      var consumer = arguments.number("end_to_end") == 1 ? startConsumer() : null;
      double seconds = produce();
      long[] sorted = (consumer == null ? ackLatenciesNs.build() : consumer.get()).sorted().toArray();
      return sorted.length + " " + seconds + " " + sorted[sorted.length / 2] / 1e6 + " " + sorted[(int) (sorted.length * 0.99)] / 1e6;
    }

    @Override
    public void close() {
      producers.forEach(producer -> producer.close(Duration.ZERO));
    }
  }

  static String execute(String command, Arguments arguments) throws Exception {
    if (command.equals("run")) {
      try (var run = new Run(arguments)) {
        return run.measure();
      }
    }
    try (var admin = Admin.create(arguments.clientConfig())) {
      switch (command) {
        case "create" -> {
          Map<String, String> config = arguments.number("durable") == 1 ? Map.of("flush.messages", "1") : Map.of();
          var topic = new NewTopic(arguments.topic(), arguments.number("partitions"), (short) 3).configs(config);
          admin.createTopics(List.of(topic)).all().get();
        }
        case "delete" -> admin.deleteTopics(List.of(arguments.topic())).all().get();
        default -> throw new IllegalArgumentException("unknown command " + command);
      }
    }
    return "";
  }

  public static void main(String[] unused) throws Exception {
    var output = System.out;
    System.setOut(System.err); // for the client's log
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      var words = line.split(" ");
      try {
        output.println(execute(words[0], Arguments.parse(words)));
      } catch (Exception error) {
        output.println("error " + error.toString().replace('\n', ' '));
      }
    }
  }
}
