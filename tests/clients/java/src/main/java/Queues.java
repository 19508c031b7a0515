import flotilla.client.Flotilla;
import flotilla.client.FlotillaException;
import flotilla.client.Job;
import flotilla.client.ProducerRecord;
import flotilla.client.RejectException;
import flotilla.client.RetryAfterException;
import flotilla.client.Worker;
import flotilla.client.WorkerOptions;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;

/** The driver's commands for work queues. */
record Queues(Flotilla client, String topic, List<String> arguments) {
  private static final Map<String, CountDownLatch> GATES = new ConcurrentHashMap<>();

  private static final class Unprintable extends RuntimeException {
    private static final long serialVersionUID = 1;

    @Override
    public String getMessage() {
      throw new IllegalStateException("no message");
    }
  }

  Queues(Driver driver) {
    this(driver.client(), driver.topic(), driver.arguments());
  }

  void work() {
    var options = new WorkerOptions().parallel(Integer.parseInt(arguments.get(0))).lease(millisecondsAt(1))
        .deliveriesMax(3).retryDelay(Duration.ofMillis(50));
    Worker worker = client.worker(topic, List.of(topic), arguments.contains("key") ? options.orderByKey() : options);
    Thread listener = new Thread(() -> steer(worker));
    listener.setDaemon(true);
    listener.start();
    try {
      worker.run(this::runSteps);
      System.out.println("stopped");
    } catch (FlotillaException failure) {
      System.out.println(failure.reason());
    }
  }

  void delay() {
    try (var producer = client.producer(topic)) {
      producer.produce(ProducerRecord.of(null, arguments.get(0)).delay(millisecondsAt(1))).join();
      System.out.println("written");
    }
  }

  private Duration millisecondsAt(int at) {
    return Duration.ofMillis(Long.parseLong(arguments.get(at)));
  }

  private static CountDownLatch gate(String name) {
    return GATES.computeIfAbsent(name, unused -> new CountDownLatch(1));
  }

  private void steer(Worker worker) {
    while (Driver.INPUT.hasNextLine()) {
      String[] words = Driver.INPUT.nextLine().split(" ");
      if (words[0].equals("go")) {
        gate(words[1]).countDown();
      } else if (words[0].equals("close")) {
        new Thread(client::close).start();
      } else {
        worker.stop();
      }
    }
    worker.stop();
  }

  private void runSteps(Job job) throws IOException, InterruptedException {
    System.out.println(job.valueText() + " " + job.delivery());
    List<String> steps = List.of(job.valueText().split(":"));
    for (String step : steps.subList(1, steps.size())) {
      switch (step) {
        case "hold" -> gate(steps.get(0)).await();
        case "send" -> job.transaction().send(topic + ".out", null, steps.get(0));
        case "misname" -> job.transaction().send("a b", null, steps.get(0));
        case "fail" -> throw new IOException("out of paper");
        case "unprintable" -> throw new Unprintable();
        case "reject" -> throw new RejectException("no such address");
        case "later" -> throw new RetryAfterException(Duration.ofHours(1), "busy");
        default -> throw new IllegalArgumentException(step);
      }
    }
  }
}
