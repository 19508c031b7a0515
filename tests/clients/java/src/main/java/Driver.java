import flotilla.client.CompactedTopic.Condition;
import flotilla.client.Compression;
import flotilla.client.ConnectOptions;
import flotilla.client.ConsumeOptions;
import flotilla.client.Flotilla;
import flotilla.client.FlotillaException;
import flotilla.client.HeldLock;
import flotilla.client.LockOptions;
import flotilla.client.Producer;
import flotilla.client.ProducerOptions;
import flotilla.client.ProducerRecord;
import flotilla.client.TopicOptions;
import flotilla.v1.CreateTopicRequest;
import flotilla.v1.TopicRef;
import io.grpc.CallOptions;
import io.grpc.MethodDescriptor;
import io.grpc.stub.ClientCalls;
import java.io.ByteArrayInputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.Random;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.IntConsumer;
import java.util.stream.IntStream;

/** The driver for Java. The README of tests/clients has its commands. */
public record Driver(Flotilla client, String topic, List<String> arguments) {
  static final Scanner INPUT = new Scanner(System.in);
  static final Duration SESSION = Duration.ofSeconds(5);

  public static void main(String[] words) throws InterruptedException {
    var options = new ConnectOptions().ca(System.getenv("FLOTILLA_CA"));
    if (System.getenv("FLOTILLA_CERT") != null) {
      options.certificate(System.getenv("FLOTILLA_CERT"), System.getenv("FLOTILLA_KEY"));
    }
    if (System.getenv("DRIVER_RACK") != null) {
      options.rack(System.getenv("DRIVER_RACK"));
    }
    if (System.getenv("DRIVER_API_KEY") != null) {
      options.apiKey(System.getenv("DRIVER_API_KEY"));
    }
    if (System.getenv("DRIVER_TOKEN_FILE") != null) {
      options.tokenFile(System.getenv("DRIVER_TOKEN_FILE"));
    }
    if (System.getenv("DRIVER_TOKEN_CALLBACK") != null) {
      options.tokenCallback(() -> Files.readString(Path.of(System.getenv("DRIVER_TOKEN_CALLBACK"))));
    }
    var driver = new Driver(Flotilla.connect(words[1], options), words[2], List.of(words).subList(3, words.length));
    switch (words[0]) {
      case "produce" -> driver.produce();
      case "consume" -> driver.consume();
      case "send" -> driver.send();
      case "create" -> driver.create();
      case "call" -> driver.call();
      case "pour" -> driver.pour();
      case "relay" -> driver.relay();
      case "lock" -> driver.lock();
      case "elect" -> driver.elect();
      case "bench" -> driver.bench();
      case "write" -> driver.write();
      case "flood" -> driver.flood();
      case "keys" -> driver.keys();
      case "retry" -> new Consumers(driver).retry();
      case "serve" -> new Consumers(driver).serve();
      case "batches" -> new Consumers(driver).batches();
      case "read" -> new Consumers(driver).read();
      case "member" -> new Consumers(driver).member();
      case "reader" -> new Consumers(driver).reader();
      case "process" -> new Transactions(driver).process();
      case "transact" -> new Transactions(driver).transact();
      case "uncommitted" -> new Transactions(driver).uncommitted();
      case "stale" -> new Transactions(driver).stale();
      case "work" -> new Queues(driver).work();
      case "delay" -> new Queues(driver).delay();
      default -> throw new IllegalArgumentException(words[0]);
    }
  }

  private int number(int at) {
    return Integer.parseInt(arguments.get(at));
  }

  private static void tell(Runnable wait) {
    try {
      wait.run();
      System.out.println("written");
    } catch (RuntimeException failure) {
      System.out.println(FlotillaException.from(failure).reason());
    }
  }

  /** Runs each line of the input, split into words, and prints "ok" or the reason of its error. */
  static void obey(Consumer<String[]> command) {
    while (INPUT.hasNextLine()) {
      try {
        command.accept(INPUT.nextLine().split(" "));
        System.out.println("ok");
      } catch (FlotillaException failure) {
        System.out.println(failure.reason());
      }
    }
  }

  private static void together(int count, IntConsumer work) {
    IntStream.range(0, count)
        .mapToObj(task -> CompletableFuture.runAsync(() -> work.accept(task), body -> new Thread(body).start()))
        .toList().forEach(CompletableFuture::join);
  }

  private static void half(Producer producer, String name, int task, int first) {
    for (int i = first; i < first + 10; ++i) {
      var written = producer.send(String.valueOf(task), name + "/" + task + "/" + i);
      if (i % 5 == 4) {
        written.join();
      }
    }
  }

  private void produce() {
    try (var producer = client.producer(topic, new ProducerOptions().batchBytes(500))) {
      while (INPUT.hasNextLine()) {
        String name = INPUT.nextLine();
        together(100, task -> half(producer, name, task, 0));
        System.out.println("half");
        INPUT.nextLine();
        together(100, task -> half(producer, name, task, 10));
        System.out.println("done");
      }
    }
  }

  private void consume() throws InterruptedException {
    for (var record : client.consume(List.of(topic), topic, new ConsumeOptions().session(SESSION))) {
      System.out.println(record.valueText());
      if (arguments.contains(record.valueText())) {
        break;
      }
      if (record.valueText().equals("slow")) {
        Thread.sleep(8000);
      }
    }
  }

  private void send() {
    try (var producer = client.producer(topic)) {
      arguments.stream().map(size -> producer.send(null, new byte[Integer.parseInt(size)]))
          .toList().forEach(written -> tell(written::join));
    }
  }

  private void write() {
    var options = new ProducerOptions().compression(arguments.contains("any") ? Compression.LZ4 : Compression.NONE);
    try (var producer = client.producer(topic, options)) {
      List<CompletableFuture<String>> outcomes = new ArrayList<>();
      while (INPUT.hasNextLine()) {
        String[] words = INPUT.nextLine().split(" ");
        var record = ProducerRecord.of(words[0].equals("-") ? null : words[0], words[1]);
        outcomes.add(producer.produce(words.length > 2 ? record.partition(Integer.parseInt(words[2])) : record)
            .thenApply(written -> written.partition() + " " + written.offset())
            .exceptionally(failure -> FlotillaException.from(failure).reason()));
      }
      outcomes.forEach(outcome -> System.out.println(outcome.join()));
    }
  }

  private void flood() {
    var producer = client.producer(topic, new ProducerOptions().deliveryTimeout(Duration.ofMillis(number(1))));
    producer.send(null, "first").join();
    System.out.println("ready");
    INPUT.hasNextLine();
    for (int i = 0; i < number(0); ++i) {
      producer.send(null, new byte[100]);
    }
    tell(producer::close);
  }

  private void keys() {
    boolean created = client.createTopic(topic, new TopicOptions().partitions(3).compacted());
    System.out.println(created ? "created" : "exists");
    var table = client.compacted(topic);
    obey(words -> {
      String key = words.length > 1 ? words[1] : "";
      switch (words[0]) {
        case "get" -> table.get(key).ifPresent(found -> System.out.println(found.offset() + " " + found.valueText()));
        case "scan" -> table.scan(key).forEach(found -> System.out.println(found.keyText() + " " + found.valueText()));
        case "put" -> System.out.println(
            (words.length > 3 ? table.put(key, words[2], condition(words[3])) : table.put(key, words[2])).offset());
        case "delete" -> System.out.println(
            (words.length > 2 ? table.delete(key, condition(words[2])) : table.delete(key)).offset());
        default -> throw new IllegalArgumentException(words[0]);
      }
    });
  }

  private static Condition condition(String word) {
    return word.equals("absent") ? Condition.ifAbsent() : Condition.ifOffset(Long.parseLong(word));
  }

  private void create() {
    var request = CreateTopicRequest.newBuilder().setTopic(TopicRef.newBuilder().setName(topic));
    tell(() -> client.admin().createTopic(request.setReplicationFactor(1).build()));
  }

  private void call() {
    while (INPUT.hasNextLine()) {
      String[] words = INPUT.nextLine().split(" ");
      var request = new ByteArrayInputStream(HexFormat.of().parseHex(words[1]));
      tell(() -> call(methodAt(words[0].split("/")), request));
    }
  }

  private <Q, A> void call(MethodDescriptor<Q, A> method, ByteArrayInputStream request) {
    ClientCalls.blockingUnaryCall(client.channel(), method, CallOptions.DEFAULT, method.parseRequest(request));
  }

  private static MethodDescriptor<?, ?> methodAt(String[] path) {
    try {
      return (MethodDescriptor<?, ?>) Class.forName(path[1] + "Grpc").getMethod("get" + path[2] + "Method").invoke(null);
    } catch (ReflectiveOperationException missing) {
      throw new AssertionError(missing);
    }
  }

  private void pour() {
    var producer = client.producer(topic);
    producer.send(null, "first").join();
    System.out.println("ready");
    INPUT.hasNextLine();
    for (int i = 0; i < number(0); ++i) {
      producer.send(null, new byte[number(1)]);
      System.out.println("taken");
    }
  }

  private void relay() {
    try (client) {
      var producer = client.producer(topic + ".out");
      for (var record : client.consume(topic, topic)) {
        if (record.valueText().equals("last")) {
          break;
        }
        producer.send(record.key(), record.value());
      }
    }
  }

  private void writeUnder(HeldLock lock) {
    lock.lost().thenRun(() -> System.out.println("lost"));
    try (lock; var producer = client.producer(topic, new ProducerOptions().fence(lock))) {
      System.out.println(lock.token());
      while (INPUT.hasNextLine()) {
        tell(producer.send(null, INPUT.nextLine())::join);
      }
    }
  }

  private void lock() {
    var options = new LockOptions().ttl(SESSION);
    if (!arguments.isEmpty()) {
      options.waitMax(Duration.ofMillis(number(0)));
    }
    writeUnder(client.lock(topic + "/lock", options));
  }

  private void elect() {
    writeUnder(client.elect("/" + topic + "/lock", "here", new LockOptions().ttl(SESSION).owner("driver")));
  }

  private void bench() {
    byte[] value = new byte[1024];
    new Random().nextBytes(value);
    try (var producer = client.producer(topic)) {
      long end = System.nanoTime() + Duration.ofSeconds(number(0)).toNanos();
      together(number(1), task -> {
        for (long begin = System.nanoTime(); begin < end; begin = System.nanoTime()) {
          for (int i = 0; i < 99; ++i) {
            producer.send(null, value);
          }
          producer.send(null, value).join();
          System.out.println((System.nanoTime() - begin) / 1000);
        }
      });
    }
  }
}
