import flotilla.client.Compression;
import flotilla.client.ConsumeOptions;
import flotilla.client.ConsumedRecord;
import flotilla.client.Flotilla;
import flotilla.client.FlotillaException;
import flotilla.client.GroupConsumer;
import flotilla.client.Producer;
import flotilla.client.ProducerOptions;
import flotilla.client.ProducerRecord;
import flotilla.client.ReadOptions;
import flotilla.client.RecordMetadata;
import flotilla.client.TopicOptions;
import flotilla.client.TopicPartition;
import flotilla.v1.Codec;
import flotilla.v1.ConsumeServiceGrpc;
import flotilla.v1.FetchRequest;
import flotilla.v1.GetGroupRequest;
import flotilla.v1.GetGroupResponse;
import flotilla.v1.Header;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/** What only the Java package has. {@code Scenes ADDRESS NAME} runs the method NAME, with a topic of that name. */
public record Scenes(Flotilla client, String topic) {
  private static final byte[] TOO_LARGE = new byte[3000];

  public static void main(String[] words) throws ReflectiveOperationException {
    var scenes = new Scenes(Flotilla.connect(words[0]), words[1]); // never closed, so the shutdown hook has its say
    Scenes.class.getDeclaredMethod(words[1]).invoke(scenes);
  }

  /** The types are part of the test: they are those of the first release. */
  void nullArgumentsStayUnambiguous() throws NoSuchMethodException {
    Producer producer = create(1);
    List<CompletableFuture<Void>> sent = Stream.of("a").map(key -> producer.send(key, null)).toList();
    Void nothing = sent.get(0).join();
    producer.send(null, new byte[] {'b'});
    producer.send(ProducerRecord.of("c", null));
    producer.send(ProducerRecord.of(null, new byte[] {'d'}));
    producer.send("e", new byte[] {'f'}, Header.newBuilder().setKey("g").build());
    producer.send("h", new byte[] {'i'}).join();
    expect(null, nothing);
    expect(CompletableFuture.class, Producer.class.getMethod("send", String.class, String.class).getReturnType());
    expect(List.of("a null 0", "null b 0", "c null 0", "null d 0", "e f 1", "h i 0"),
        stored().stream().map(one -> one.keyText() + " " + one.valueText() + " " + one.headers().size()).toList());
  }

  void handledFailuresAreNotReportedAgain() {
    Producer producer = create(1);
    expect("RECORD_TOO_LARGE", reasonOf(producer.send("joined", TOO_LARGE)::join));
    expect("RECORD_TOO_LARGE", reasonOf(producer.send("chained", TOO_LARGE).thenRun(() -> { })::join));
    producer.send("recovered", TOO_LARGE).exceptionally(failure -> null);
    producer.send("observed", TOO_LARGE).whenCompleteAsync((nothing, failure) -> { });
    producer.flush();
    expect("RECORD_TOO_LARGE", reasonOf(producer.send("left to the shutdown hook", TOO_LARGE)::join));
  }

  void unhandledFailuresAreReportedOnce() {
    Producer producer = create(1);
    producer.send("ignored", TOO_LARGE);
    producer.send("only success is handled", TOO_LARGE).thenRun(() -> { });
    expect("RECORD_TOO_LARGE", reasonOf(producer.send("joined", TOO_LARGE)::join));
    expect(true, thrownBy(producer::flush).getMessage().contains("2 records to '" + topic + "' were not written"));
    producer.close();
  }

  /** Small batches keep five requests in flight, so each refusal leaves a gap before later batches. */
  void refusedRecordsLeaveTheOthersInOrder() {
    create(3);
    Producer producer = client.producer(topic, new ProducerOptions().batchBytes(4000));
    List<CompletableFuture<RecordMetadata>> sent = IntStream.range(0, 600).mapToObj(i -> producer.produce(
        ProducerRecord.of("key" + i % 7, i + " ".repeat(i % 100 == 50 ? TOO_LARGE.length : 200)))).toList();
    expect("RECORD_TOO_LARGE", reasonOf(producer::flush));
    List<ConsumedRecord> stored = stored();
    expect(594, stored.size());
    int[] lastInPartition = {-1, -1, -1};
    for (ConsumedRecord record : stored) {
      int i = Integer.parseInt(record.valueText().strip());
      expect(new RecordMetadata(topic, record.partition(), record.offset()), sent.get(i).join());
      expect(true, i > lastInPartition[record.partition()]);
      lastInPartition[record.partition()] = i;
    }
  }

  /** The keys and partitions are those of records.proto. */
  void keysArePartitionedAsByTheBroker() {
    Producer producer = create(12);
    expect(List.of(9, 0, 3, 6, 8, 11, 6),
        Stream.of("", "21", "abc", "foobar", "a-little-bit-long-string", "a-little-bit-longer-string", "caf\u00e9")
            .map(key -> producer.produce(ProducerRecord.of(key, "")).join().partition()).toList());
  }

  void bothCodecsAreStoredAsSent() {
    create(1);
    String value = "apples ".repeat(200);
    for (Compression codec : List.of(Compression.LZ4, Compression.ZSTD)) {
      client.producer(topic, new ProducerOptions().compression(codec)).send(null, value).join();
    }
    var fetch = FetchRequest.newBuilder().addAcceptedCodecs(Codec.CODEC_LZ4).addAcceptedCodecs(Codec.CODEC_ZSTD);
    fetch.addPartitionsBuilder().getTopicBuilder().setName(topic);
    expect(List.of(Codec.CODEC_LZ4, Codec.CODEC_ZSTD), ConsumeServiceGrpc.newBlockingStub(client.channel())
        .fetch(fetch.build()).getPartitions(0).getBatchesList().stream().map(batch -> batch.getCodec()).toList());
    expect(List.of(value, value), stored().stream().map(ConsumedRecord::valueText).toList());
  }

  void aMissingCodecNamesItsLibrary() {
    var options = new ProducerOptions().compression(Compression.ZSTD);
    expect(true, thrownBy(() -> client.producer(topic, options)).getMessage().contains("com.github.luben:zstd-jni"));
  }

  void aForLoopContinuesAtTheRecordWhereItWasLeft() {
    fill(6);
    try (var consumer = client.consume(topic, topic)) {
      expect(List.of("0", "1", "2"), loopUntil(consumer, "2"));
      expect(List.of("2", "3"), loopUntil(consumer, "3"));
      expect(List.of(new TopicPartition(topic, 0)), consumer.assignment()); // from here on it fetches for itself
      expect(List.of("3", "4"), loopUntil(consumer, "4"));
    }
    expect(4L, group().getPartitions(0).getOffset());
  }

  void aFailedHandlerLeavesTheGroupAndTheNextRunRejoins() {
    fill(6);
    var consumer = client.consume(topic, topic);
    thrownBy(() -> consumer.forEach(record -> expect(true, record.offset() < 3)));
    expect(0, group().getMembersCount());
    List<Long> offsets = new ArrayList<>();
    consumer.run(record -> {
      offsets.add(record.offset());
      consumer.stop();
    });
    consumer.commit();
    expect(List.of(3L), offsets);
    expect(4L, group().getPartitions(0).getOffset());
    expect(0, group().getPartitions(0).getLostDeliveries());
  }

  void aCommitOnRevocationLeavesOutTheFailedBatch() {
    fill(6);
    var consumer = new AtomicReference<GroupConsumer>();
    consumer.set(client.consume(topic, topic, new ConsumeOptions().autoCommit(false).maxRecords(2)
        .onAssigned(partitions -> consumer.get().seek(partitions.get(0), 1))
        .onRevoked(partitions -> consumer.get().commit())));
    thrownBy(() -> consumer.get().runBatches(batch -> expect(1L, batch.get(0).offset())));
    expect(3L, group().getPartitions(0).getOffset());
  }

  void aHandlerMayEndTheProgram() {
    fill(1);
    client.consume(topic, topic).run(record -> System.exit(0));
  }

  void aRebalanceCallbackMayEndTheProgram() {
    fill(1);
    client.consume(topic, topic, new ConsumeOptions().onAssigned(partitions -> System.exit(0))).run(record -> { });
  }

  void aPollingReaderSeesTheEnd() {
    fill(5);
    try (var reader = client.read(topic, new ReadOptions().untilEnd().maxRecords(2))) {
      List<Integer> sizes = new ArrayList<>();
      while (!reader.atEnd()) {
        sizes.add(reader.poll(Duration.ofMinutes(1)).size());
      }
      expect(5, sizes.stream().mapToInt(size -> size).sum());
      expect(true, sizes.stream().allMatch(size -> size <= 2));
      reader.seek(new TopicPartition(topic, 0), 4);
      expect("4", reader.poll(Duration.ofMinutes(1)).get(0).valueText());
    }
  }

  void pollFailsAfterStopAndCloseCommitsTheBatchBefore() {
    fill(3);
    try (var consumer = client.consume(topic, topic)) {
      expect(3, consumer.poll(Duration.ofMinutes(1)).size());
      consumer.stop();
      expect("CLOSED", reasonOf(() -> consumer.poll(Duration.ZERO)));
    }
    expect(3L, group().getPartitions(0).getOffset());
  }

  private Producer create(int partitions) {
    client.createTopic(topic, new TopicOptions().partitions(partitions).config("record_bytes_max", "2000"));
    return client.producer(topic);
  }

  private void fill(int records) {
    try (var producer = create(1)) {
      IntStream.range(0, records).forEach(i -> producer.send(null, String.valueOf(i)));
    }
  }

  private List<ConsumedRecord> stored() {
    List<ConsumedRecord> records = new ArrayList<>();
    client.read(topic, new ReadOptions().untilEnd()).run(records::add);
    return records;
  }

  private GetGroupResponse group() {
    return client.groups().getGroup(GetGroupRequest.newBuilder().setGroup(topic).build());
  }

  private static List<String> loopUntil(GroupConsumer consumer, String last) {
    List<String> values = new ArrayList<>();
    for (var record : consumer) {
      values.add(record.valueText());
      if (record.valueText().equals(last)) {
        break;
      }
    }
    return values;
  }

  private static RuntimeException thrownBy(Runnable call) {
    try {
      call.run();
    } catch (RuntimeException failure) {
      return failure;
    }
    throw new AssertionError("nothing was thrown");
  }

  private static String reasonOf(Runnable call) {
    return FlotillaException.from(thrownBy(call)).reason();
  }

  private static void expect(Object expected, Object actual) {
    if (!Objects.equals(expected, actual)) {
      throw new IllegalStateException(actual + " instead of " + expected);
    }
  }
}
