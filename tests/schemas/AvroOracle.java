// Answers with Apache Avro, one line for each line of standard input. Tabs separate the fields.
//
//   compatibility READER WRITER  ->  "compatible", "incompatible", "invalid", or "ambiguous" if an alias matches two fields
//   decode SCHEMA HEX            ->  [the record as client/docs/schemas.md shows it, the record in blocks with sizes as hex]
import com.fasterxml.jackson.core.json.JsonWriteFeature;
import com.fasterxml.jackson.databind.json.JsonMapper;
import java.io.*;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.time.*;
import java.util.*;
import org.apache.avro.*;
import org.apache.avro.data.TimeConversions.*;
import org.apache.avro.generic.*;
import org.apache.avro.io.*;

public class AvroOracle {
  static final GenericData LOGICAL = new GenericData();

  public static void main(String[] arguments) throws IOException {
    List.of(new Conversions.DecimalConversion(), new Conversions.UUIDConversion(), new DateConversion(), new TimeMillisConversion(),
            new TimeMicrosConversion(), new TimestampMillisConversion(), new TimestampMicrosConversion(), new TimestampNanosConversion(),
            new LocalTimestampMillisConversion(), new LocalTimestampMicrosConversion(), new LocalTimestampNanosConversion())
        .forEach(LOGICAL::addLogicalTypeConversion);
    var json = JsonMapper.builder().enable(JsonWriteFeature.ESCAPE_NON_ASCII).build();
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      String[] fields = line.split("\t", -1);
      Object answer = fields[0].equals("decode") ? decode(parse(fields[1]), HexFormat.of().parseHex(fields[2]))
                                                 : compatibility(fields[1], fields[2]);
      System.out.println(json.writeValueAsString(answer));
    }
  }

  static Schema parse(String text) {
    return new Schema.Parser().parse(text);
  }

  static String compatibility(String readerText, String writerText) {
    Schema reader, writer;
    try {
      reader = parse(readerText);
      writer = parse(writerText);
    } catch (AvroRuntimeException invalid) {
      return "invalid";
    }
    try {
      return SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getType().name().toLowerCase(Locale.ROOT);
    } catch (RuntimeException error) {
      if (error.getMessage().contains("multiple fields")) return "ambiguous";
      throw error;
    }
  }

  static List<Object> decode(Schema schema, byte[] bytes) throws IOException {
    var blocks = new ByteArrayOutputStream();
    Encoder encoder = new EncoderFactory().configureBlockSize(64).blockingBinaryEncoder(blocks, null);
    new GenericDatumWriter<>(schema).write(read(schema, bytes, new GenericData()), encoder);
    encoder.flush();
    return Arrays.asList(show(read(schema, bytes, LOGICAL)), HexFormat.of().formatHex(blocks.toByteArray()));
  }

  static Object read(Schema schema, byte[] bytes, GenericData data) throws IOException {
    data.setFastReaderEnabled(false);
    return new GenericDatumReader<>(schema, schema, data).read(null, DecoderFactory.get().binaryDecoder(bytes, null));
  }

  static Object show(Object value) {
    var object = new LinkedHashMap<String, Object>();
    if (value instanceof GenericRecord record) {
      record.getSchema().getFields().forEach(field -> object.put(field.name(), show(record.get(field.pos()))));
      return object;
    }
    if (value instanceof Map<?, ?> map) {
      map.forEach((key, item) -> object.put(key.toString(), show(item)));
      return object;
    }
    if (value instanceof List<?> items) return items.stream().map(AvroOracle::show).toList();
    if (value instanceof GenericFixed fixed) return fixed.bytes();
    if (value instanceof BigDecimal decimal) return decimal.toPlainString();
    if (value instanceof Float number) return number.doubleValue();
    if (value instanceof LocalDateTime time) return time.toInstant(ZoneOffset.UTC).toString().replace("Z", "");
    if (value instanceof LocalTime time) return show(time.atDate(LocalDate.EPOCH)).toString().split("T")[1];
    return value == null || value instanceof Number || value instanceof Boolean || value instanceof ByteBuffer ? value : value.toString();
  }
}
