import flotilla.client.ConsumedRecord;
import flotilla.client.Flotilla;
import flotilla.client.FlotillaException;
import flotilla.client.ProcessOptions;
import flotilla.client.ProducerRecord;
import flotilla.client.ReadOptions;
import flotilla.client.Transaction;
import java.io.IOException;
import java.util.List;

/** The driver's commands for transactions. A body fails with an IOException. */
record Transactions(Flotilla client, String topic, List<String> arguments) {
  private interface Work {
    void run() throws IOException;
  }

  Transactions(Driver driver) {
    this(driver.client(), driver.topic(), driver.arguments());
  }

  void process() {
    var options = new ProcessOptions(topic, List.of(topic)).session(Driver.SESSION).maxRecords(10);
    tell(() -> client.process(options, this::copy));
  }

  void transact() {
    while (Driver.INPUT.hasNextLine()) {
      List<String> words = List.of(Driver.INPUT.nextLine().split(" "));
      Transaction.Body<IOException> body = transaction -> send(words.subList(1, words.size()), transaction);
      tell(words.get(0).equals("-") ? () -> client.transact(body) : () -> client.transact(words.get(0), body));
    }
  }

  void uncommitted() {
    try (var reader = client.read(topic, new ReadOptions().untilEnd().readUncommitted())) {
      reader.run(Consumers::print);
    }
  }

  void stale() {
    var table = client.compacted(topic).staleOk();
    table.get(arguments.get(0)).ifPresent(Consumers::print);
    table.scan(arguments.get(0)).forEach(Consumers::print);
  }

  private void copy(List<ConsumedRecord> batch, Transaction transaction) throws IOException {
    for (ConsumedRecord record : batch) {
      String value = record.valueText();
      transaction.send(topic + ".out", null, value);
      System.out.println(value);
      if (value.equals("wait")) {
        Driver.INPUT.nextLine();
      }
      if (arguments.contains(value)) {
        throw new IOException("the body has failed");
      }
    }
  }

  private void send(List<String> sizes, Transaction transaction) throws IOException {
    for (String size : sizes) {
      if (size.equals("fail")) {
        throw new IOException("the body has failed");
      }
      byte[] value = new byte[Integer.parseInt(size)];
      try {
        transaction.send(topic, "key", value);
        transaction.send(topic + ".out", ProducerRecord.of(null, value).partition(1));
      } catch (FlotillaException ignored) {
        return; // a failure of send has to fail the commit even if the body catches it
      }
    }
  }

  private static void tell(Work work) {
    try {
      work.run();
      System.out.println("written");
    } catch (IOException failure) {
      System.out.println("failed");
    } catch (FlotillaException failure) {
      System.out.println(failure.reason());
    }
  }
}
