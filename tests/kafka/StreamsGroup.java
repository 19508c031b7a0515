import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;

/** StreamsGroup BOOTSTRAP STATE_DIRECTORY: reads the topic `streamed` in the group `streaming`, with the streams rebalance protocol. */
public class StreamsGroup {
  public static void main(String[] arguments) {
    StreamsBuilder builder = new StreamsBuilder();
    builder.stream("streamed").foreach((key, value) -> {});
    new KafkaStreams(builder.build(), new StreamsConfig(Map.of(
        "application.id", "streaming",
        "group.protocol", "streams",
        "bootstrap.servers", arguments[0],
        "state.dir", arguments[1],
        "commit.interval.ms", 100,
        "default.key.serde", Serdes.StringSerde.class,
        "default.value.serde", Serdes.StringSerde.class))).start();
  }
}
