import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** Consumer BOOTSTRAP TOPIC GROUP RACK COUNT reads so many records as a member of the group. See ../../racks_test.py. */
public class Consumer {
  public static void main(String[] args) {
    Map<String, Object> config = Map.of("bootstrap.servers", args[0], "group.id", args[2], "client.rack", args[3],
        "auto.offset.reset", "earliest");
    try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      consumer.subscribe(List.of(args[1]));
      for (int left = Integer.parseInt(args[4]); left > 0; ) {
        left -= consumer.poll(Duration.ofSeconds(1)).count();
      }
      consumer.commitSync();
    }
  }
}
