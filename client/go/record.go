package flotilla

import (
	"bytes"
	"cmp"
	"fmt"
	"time"

	"flotilla.internal/flotilla/flotillav1"
)

// Record is what an application writes and reads.
type Record struct {
	// Key chooses the partition: records with the same key stay in order. Nil: none. An empty key is a key.
	Key []byte
	// Value is the content. Nil is a tombstone: it deletes the key in a compacted topic.
	Value   []byte
	Headers []Header
	// Time is when it happened, to the millisecond. Zero: when the broker got it.
	Time time.Time
	// ToPartition is the partition to write to. Nil: the key chooses.
	ToPartition *int32

	// The position of a consumed record. Producers ignore these fields.
	Topic     string
	Partition int32
	Offset    int64
	// LostDeliveries is how often a member died with this record delivered and not committed. A suspected poison record is
	// delivered alone: save it to a dead-letter store and continue.
	LostDeliveries int
}

// NewRecord makes a record of a key and a value, each a string or bytes.
func NewRecord[K, V ~string | ~[]byte](key K, value V) Record {
	return Record{Key: []byte(key), Value: []byte(value)}
}

// TopicPartition is the partition that a record was read from.
func (r Record) TopicPartition() TopicPartition { return TopicPartition{r.Topic, r.Partition} }

// TopicPartition names a partition.
type TopicPartition struct {
	Topic     string
	Partition int32
}

func (p TopicPartition) String() string { return fmt.Sprintf("%s/%d", p.Topic, p.Partition) }

func comparePartitions(a, b TopicPartition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// RecordMetadata says where a record is stored. Partition and Offset are -1 for a record that failed.
type RecordMetadata struct {
	Topic     string
	Partition int32
	Offset    int64
}

// Header is a name and a value beside a record. A name may occur several times.
type Header struct {
	Key   string
	Value []byte
	// ValueIsNull marks a null value, which Kafka's clients distinguish from an empty one. Value is empty then.
	ValueIsNull bool
}

// The caller may go on using its memory.
func (r *Record) toProto() *flotillav1.Record {
	record := &flotillav1.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}
	for _, header := range r.Headers {
		stored := &flotillav1.Header{Key: header.Key, ValueIsNull: header.ValueIsNull}
		if !header.ValueIsNull {
			stored.Value = bytes.Clone(header.Value)
		}
		record.Headers = append(record.Headers, stored)
	}
	if !r.Time.IsZero() {
		happened := r.Time.UnixMilli()
		record.TimestampMs = &happened
	}
	return record
}

func fromPolled(polled *flotillav1.PolledRecord) Record {
	stored := &flotillav1.Record{Key: polled.Key, Value: polled.Value, Headers: polled.Headers, TimestampMs: polled.TimestampMs}
	record := fromStored(stored, TopicPartition{polled.Topic, polled.Partition}, polled.Offset, polled.AppendTimestampMs)
	record.LostDeliveries = int(polled.LostDeliveries)
	return record
}

func fromStored(stored *flotillav1.Record, from TopicPartition, offset, appendTimestampMs int64) Record {
	record := Record{
		Key:       stored.Key,
		Value:     stored.Value,
		Time:      time.UnixMilli(appendTimestampMs),
		Topic:     from.Topic,
		Partition: from.Partition,
		Offset:    offset,
	}
	for _, header := range stored.Headers {
		record.Headers = append(record.Headers, Header{Key: header.Key, Value: header.Value, ValueIsNull: header.ValueIsNull})
	}
	if stored.TimestampMs != nil {
		record.Time = time.UnixMilli(*stored.TimestampMs)
	}
	return record
}

// The first batch may begin before the offset that was asked for.
func appendFetched(records []Record, from TopicPartition, fetched *flotillav1.FetchedPartition) []Record {
	for _, batch := range fetched.Batches {
		for i, stored := range batch.GetRecords().GetRecords() {
			if batch.TimestampType == flotillav1.TimestampType_TIMESTAMP_TYPE_APPEND_TIME {
				stored.TimestampMs = nil
			}
			if offset := batch.BaseOffset + int64(i); offset >= fetched.StartOffset {
				records = append(records, fromStored(stored, from, offset, batch.AppendTimestampMs))
			}
		}
	}
	return records
}
