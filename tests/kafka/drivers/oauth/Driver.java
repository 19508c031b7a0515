import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.Metric;
import org.apache.kafka.common.MetricName;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Driver TOPIC PROPERTY=VALUE...: the commands of ../../oauth_test.py, with Kafka's Java client. */
public class Driver {
  public static void main(String[] arguments) throws Exception {
    String topic = arguments[0];
    Map<String, Object> config = new HashMap<>(Map.of(
        "batch.size", 0, "group.id", topic, "auto.offset.reset", "earliest", "enable.auto.commit", false, "max.poll.records", 1));
    Arrays.stream(arguments).skip(1).map(pair -> pair.split("=", 2)).forEach(pair -> config.put(pair[0], pair[1]));
    var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of(topic));
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      if (line.startsWith("produce ")) {
        var sends = Arrays.stream(line.split(" ")).skip(1).map(value -> producer.send(new ProducerRecord<>(topic, value))).toList();
        for (var send : sends) send.get();
        System.out.println("acknowledged");
      } else if (line.equals("consume")) {
        ConsumerRecords<String, String> records = ConsumerRecords.empty();
        while (records.isEmpty()) records = consumer.poll(Duration.ofSeconds(1));
        consumer.commitSync();
        System.out.println(records.iterator().next().offset());
      } else {
        System.out.println(reauthentications(producer.metrics()) + " " + reauthentications(consumer.metrics()));
      }
    }
  }

  private static long reauthentications(Map<MetricName, ? extends Metric> metrics) {
    return metrics.values().stream()
        .filter(metric -> metric.metricName().name().equals("successful-reauthentication-total"))
        .mapToLong(metric -> ((Number) metric.metricValue()).longValue())
        .sum();
  }
}
