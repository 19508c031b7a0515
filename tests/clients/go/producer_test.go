package tests

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"flotilla.internal/flotilla"
	"flotilla.internal/flotilla/flotillav1"
)

func readAll(t *testing.T, client *flotilla.Client, topic string) (records []flotilla.Record) {
	t.Helper()
	for batch, err := range client.Reader(topic, &flotilla.ReaderOptions{UntilEnd: true}).Batches(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		records = append(records, batch...)
	}
	return records
}

func valuesOf(records []flotilla.Record) string {
	values := make([]string, len(records))
	for i, record := range records {
		values[i] = string(record.Value)
	}
	return strings.Join(values, " ")
}

// The topic has these records and no others, each where its metadata says.
func checkStored(t *testing.T, client *flotilla.Client, topic string, sent []flotilla.Record, metadata []flotilla.RecordMetadata) {
	t.Helper()
	stored := map[flotilla.RecordMetadata][]byte{}
	for _, record := range readAll(t, client, topic) {
		stored[flotilla.RecordMetadata{Topic: topic, Partition: record.Partition, Offset: record.Offset}] = record.Value
	}
	if len(stored) != len(sent) {
		t.Fatalf("%d records were sent, and %d are stored", len(sent), len(stored))
	}
	for i := range sent {
		if value, found := stored[metadata[i]]; !found || !bytes.Equal(value, sent[i].Value) {
			t.Fatalf("record %d is not at %v", i, metadata[i])
		}
	}
}

func TestProduceReturnsWhereEachRecordIsStored(t *testing.T) {
	client := connect(t)
	topic := createTopic(t, client, nil)
	producer, err := client.Producer(t.Context(), topic, nil)
	must(err)
	var sent []flotilla.Record
	for i := range 200 {
		record := flotilla.NewRecord(strings.Repeat("é", i%7)+strings.Repeat("k", i%2), fmt.Sprint(i))
		if i%5 == 0 {
			record.Key = nil
		}
		sent = append(sent, record)
	}
	sent[150].Partition = 99 // as in a record that was read: ignored
	two := int32(2)
	sent[101].ToPartition = &two // the client partitions from here on
	metadata, err := producer.Produce(t.Context(), sent...)
	must(err)
	checkStored(t, client, topic, sent, metadata)
	if metadata[101].Partition != 2 {
		t.Errorf("the explicit partition became %d", metadata[101].Partition)
	}
	for i := 102; i < len(sent); i++ {
		if same := i - 70*(1+i/170); i%5 != 0 && same != 101 && metadata[i].Partition != metadata[same].Partition {
			t.Errorf("client and broker put key %q into different partitions", sent[i].Key)
		}
	}
}

func TestCompressedRecordsAreReadAsTheyWereSent(t *testing.T) {
	client := connect(t)
	encoder, err := zstd.NewWriter(nil)
	must(err)
	noise := make([]byte, 4<<20)
	rand.Read(noise)
	var sent []flotilla.Record
	for size := range 300 { // literals and matches around the sizes at which their encoding changes
		sent = append(sent, flotilla.NewRecord("k", append(bytes.Clone(noise[size*300:][:size]), make([]byte, size)...)))
	}
	sent = append(sent, flotilla.NewRecord("k", noise[:100_000]), flotilla.NewRecord("k", append(noise, make([]byte, 1<<20)...)))
	for codec, stored := range map[flotilla.Compression]flotillav1.Codec{flotilla.LZ4: flotillav1.Codec_CODEC_LZ4, flotilla.Zstd: flotillav1.Codec_CODEC_ZSTD} {
		t.Run(string(codec), func(t *testing.T) {
			topic := createTopic(t, client, map[string]string{"record_bytes_max": "6000000"})
			producer, err := client.Producer(t.Context(), topic, &flotilla.ProducerOptions{Compression: codec, ZstdEncoder: encoder})
			must(err)
			metadata, err := producer.Produce(t.Context(), sent...)
			must(err)
			checkStored(t, client, topic, sent, metadata)
			fetched, err := flotillav1.NewConsumeServiceClient(client.Conn()).Fetch(t.Context(), &flotillav1.FetchRequest{
				Partitions:     []*flotillav1.FetchPartition{{Topic: &flotillav1.TopicRef{Name: topic}, Partition: metadata[0].Partition}},
				AcceptedCodecs: []flotillav1.Codec{stored}})
			must(err)
			if got := fetched.Partitions[0].Batches[0].Codec; got != stored {
				t.Errorf("the batch is stored as %v", got)
			}
		})
	}
}

func TestCodecThatCannotBeUsedIsRefusedWithAdvice(t *testing.T) {
	for codec, advice := range map[flotilla.Compression]string{flotilla.Zstd: "github.com/klauspost/compress", "gzip": "lz4"} {
		_, err := connect(t).Producer(t.Context(), "t", &flotilla.ProducerOptions{Compression: codec})
		if err == nil || !strings.Contains(err.Error(), advice) {
			t.Errorf("%s: %v", codec, err)
		}
	}
}

func TestPartitionedRecordsAreStoredOnceAndInOrderThoughEachNodeIsKilled(t *testing.T) {
	client := connect(t)
	topic := createTopic(t, client, nil)
	producer, err := client.Producer(t.Context(), topic, &flotilla.ProducerOptions{Compression: flotilla.LZ4, Linger: -1})
	must(err)
	const keys, each = 10, 100
	for round, node := range nodes {
		for i := range each {
			for key := range keys {
				must(producer.Send(t.Context(), flotilla.NewRecord(fmt.Sprint(key), fmt.Sprint(round*each+i))))
			}
			if i == each/2 {
				node.kill()
			}
		}
		node.start()
		must(producer.Flush(t.Context()))
	}
	next := map[string]int{}
	records := readAll(t, client, topic)
	for _, record := range records {
		if key := string(record.Key); string(record.Value) != fmt.Sprint(next[key]) {
			t.Fatalf("key %s: %s where %d comes next", key, record.Value, next[key])
		}
		next[string(record.Key)]++
	}
	if len(records) != len(nodes)*keys*each {
		t.Errorf("%d records are stored", len(records))
	}
}

func TestFlushReportsOnlyTheFailuresThatNobodyHasWaitedFor(t *testing.T) {
	alone, client := startAlone(t)
	producer, err := client.Producer(t.Context(), createTopic(t, client, nil), &flotilla.ProducerOptions{DeliveryTimeout: 1})
	must(err)
	alone.kill()
	if _, err := producer.Produce(t.Context(), numbered(2)...); err == nil {
		t.Error("the records were stored")
	}
	_, err = producer.ProduceAsync(t.Context(), numbered(3)...)
	must(err)
	if err := client.Close(); err == nil || !strings.HasPrefix(err.Error(), "3 records") {
		t.Errorf("the client says %v", err)
	}
	if err := producer.Close(); err == nil || !strings.HasPrefix(err.Error(), "3 records") {
		t.Errorf("the producer says %v", err)
	}
}
