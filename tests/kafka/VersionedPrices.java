import java.time.Duration;
import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/** VersionedPrices BOOTSTRAP STATE_DIRECTORY: joins each order with the price that its key had at the order's timestamp. */
public class VersionedPrices {
  public static void main(String[] arguments) {
    StreamsBuilder builder = new StreamsBuilder();
    var store = Materialized.<String, String>as(Stores.persistentVersionedKeyValueStore("history", Duration.ofHours(1)));
    var prices = builder.<String, String>stream("prices").toTable(store);
    builder.<String, String>stream("orders").join(prices, (order, price) -> order + " " + price).to("priced");
    new KafkaStreams(builder.build(), new StreamsConfig(Map.of(
        "application.id", "pricing",
        "bootstrap.servers", arguments[0],
        "state.dir", arguments[1],
        "commit.interval.ms", 100,
        "consumer.session.timeout.ms", 6000,
        "default.key.serde", Serdes.StringSerde.class,
        "default.value.serde", Serdes.StringSerde.class))).start();
  }
}
