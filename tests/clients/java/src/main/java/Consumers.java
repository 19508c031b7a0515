import flotilla.client.ConsumeOptions;
import flotilla.client.ConsumedRecord;
import flotilla.client.Flotilla;
import flotilla.client.GroupConsumer;
import flotilla.client.ReadOptions;
import flotilla.client.RecordSource;
import flotilla.client.TopicPartition;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.stream.Collectors;

/** The driver's commands for handlers, batches and readers. */
record Consumers(Flotilla client, String topic, List<String> arguments) {
  /** Leaves a handler's loop. */
  private static final class Last extends RuntimeException {
    private static final long serialVersionUID = 1;
  }

  Consumers(Driver driver) {
    this(driver.client(), driver.topic(), driver.arguments());
  }

  void retry() {
    var failed = new AtomicBoolean();
    while (true) {
      try {
        client.consume(topic, topic).run(record -> {
          System.out.println(record.valueText());
          if (record.valueText().equals(arguments.get(0)) && !failed.getAndSet(true)) {
            throw new IOException("the handler fails");
          }
          if (record.valueText().equals(arguments.get(1))) {
            throw new Last();
          }
        });
      } catch (IOException failure) {
        System.err.println(failure);
      } catch (Last last) {
        return;
      }
    }
  }

  void serve() throws InterruptedException {
    var out = client.producer(topic + ".out");
    var consumer = client.consume(topic, topic);
    var closed = CompletableFuture.runAsync(() -> {
      Driver.INPUT.hasNextLine();
      client.close();
    }, Consumers::startDaemon);
    consumer.run(record -> {
      Thread.sleep(200);
      out.send(record.key(), record.value()).join();
      System.out.println(record.valueText());
    });
    closed.join();
  }

  void batches() {
    try (var consumer = client.consume(topic, topic, tenAtOnce().autoCommit(false))) {
      consumer.runBatches(batch -> {
        List<String> values = batch.stream().map(ConsumedRecord::valueText).toList();
        System.out.println(String.join(" ", values));
        if (values.contains(arguments.get(0))) {
          throw new Last();
        }
        consumer.commit();
      });
    } catch (Last last) {
      System.err.println("left at the last batch");
    }
  }

  void read() {
    ReadOptions options = start().untilEnd();
    if (arguments.size() > 1) {
      options.partitions(Integer.parseInt(arguments.get(1)));
    }
    try (var reader = client.read(topic, options)) {
      reader.run(Consumers::print);
    }
  }

  void member() {
    ConsumeOptions options = tenAtOnce();
    if (arguments.get(0).equals("manual")) {
      options.autoCommit(false).onAssigned(print("assigned")).onRevoked(print("revoked")).onLost(print("lost"));
    }
    if (arguments.size() > 1) {
      options.instance(arguments.get(1)).session(Duration.ofSeconds(30)); // its successor is a JVM that has to start
    }
    obey(client.consume(topic, topic, options));
  }

  void reader() {
    obey(client.read(topic, start().maxRecords(10)));
  }

  private void obey(RecordSource source) {
    try (source) {
      Driver.obey(words -> {
        var partition = words.length > 1 ? new TopicPartition(topic, Integer.parseInt(words[1])) : null;
        switch (words[0]) {
          case "poll" -> source.poll(Duration.ofMillis(500)).forEach(Consumers::print);
          case "commit" -> ((GroupConsumer) source).commit();
          case "seek" -> source.seek(partition, Long.parseLong(words[2]));
          case "pause" -> source.pause(List.of(partition));
          case "resume" -> source.resume(List.of(partition));
          default -> throw new IllegalArgumentException(words[0]);
        }
      });
    }
  }

  private ReadOptions start() {
    String[] parts = arguments.get(0).split(":");
    return switch (parts[0]) {
      case "earliest" -> new ReadOptions();
      case "latest" -> new ReadOptions().fromLatest();
      case "offset" -> new ReadOptions().fromOffset(Long.parseLong(parts[1]));
      case "time" -> new ReadOptions().fromTime(Instant.ofEpochMilli(Long.parseLong(parts[1])));
      default -> throw new IllegalArgumentException(parts[0]);
    };
  }

  private static ConsumeOptions tenAtOnce() {
    return new ConsumeOptions().session(Driver.SESSION).maxRecords(10);
  }

  private static void startDaemon(Runnable work) {
    Thread thread = new Thread(work);
    thread.setDaemon(true);
    thread.start();
  }

  static void print(ConsumedRecord record) {
    System.out.println(record.partition() + " " + record.offset() + " " + record.valueText());
  }

  private static Consumer<List<TopicPartition>> print(String event) {
    return partitions -> System.out.println(
        partitions.stream().map(one -> " " + one.partition()).collect(Collectors.joining("", event, "")));
  }
}
