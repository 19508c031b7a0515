package flotilla

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"flotilla.internal/flotilla/flotillav1"
)

// The records of one produce request, in the order in which they were sent.
type batch struct {
	entries []entry
	settled int // of the entries
	// One item that the broker partitions, or one for each partition.
	items  []*item
	itemOf []*item // by entry; nil with an item that the broker partitions

	correlationID int64
	sent          []*item // in the last request
	// An earlier request may still be applied: its stream was closed before the response.
	inDoubt bool
}

type itemState int

const (
	itemPending itemState = iota
	// Refused because of a gap in its partition's sequence. It is sent again under the next producer id.
	itemOutOfSequence
	// Stored, or failed for good.
	itemDone
)

// Records that are appended together, under one base sequence.
type item struct {
	partition    int32 // or noPartition
	records      []*flotillav1.Record
	compressed   []byte // nil: sent as they are
	plainBytes   int
	baseSequence int64
	state        itemState
	err          *Error // with itemDone
}

func newBatch(entries []entry) *batch {
	whole := &item{partition: noPartition, records: make([]*flotillav1.Record, len(entries))}
	for i := range entries {
		whole.records[i] = entries[i].record
	}
	return &batch{entries: entries, items: []*item{whole}}
}

// Records with neither a key nor an explicit partition go to keylessPartition.
func newPartitionedBatch(entries []entry, partitionCount, keylessPartition int32) *batch {
	b := &batch{entries: entries, itemOf: make([]*item, len(entries))}
	byPartition := map[int32]*item{}
	for i := range entries {
		partition := entries[i].partitionAmong(partitionCount, keylessPartition)
		if byPartition[partition] == nil {
			byPartition[partition] = &item{partition: partition}
			b.items = append(b.items, byPartition[partition])
		}
		b.itemOf[i] = byPartition[partition]
		b.itemOf[i].records = append(b.itemOf[i].records, entries[i].record)
	}
	return b
}

func (e *entry) partitionAmong(partitionCount, keylessPartition int32) int32 {
	switch {
	case e.partition != noPartition:
		return e.partition
	case e.record.Key != nil:
		return partitionOfKey(e.record.Key, partitionCount)
	}
	return keylessPartition
}

func (b *batch) itemAt(entry int) *item {
	if b.itemOf == nil {
		return b.items[0]
	}
	return b.itemOf[entry]
}

func (b *batch) has(state itemState) bool {
	return slices.ContainsFunc(b.items, func(it *item) bool { return it.state == state })
}

func (it *item) compress(encoder Encoder) {
	plain, err := proto.Marshal(&flotillav1.RecordSet{Records: it.records})
	if err != nil {
		return // the same error comes when the item is sent
	}
	if compressed := encoder.EncodeAll(plain, make([]byte, 0, len(plain)/2)); len(compressed) < len(plain) {
		it.compressed, it.plainBytes = compressed, len(plain)
	}
}

func (it *item) toProto(id *flotillav1.InitProducerResponse, codec flotillav1.Codec) *flotillav1.ProduceItem {
	records := &flotillav1.RecordBatch{ProducerId: id.ProducerId, ProducerEpoch: id.ProducerEpoch, BaseSequence: it.baseSequence}
	if it.compressed == nil {
		records.Content = &flotillav1.RecordBatch_Records{Records: &flotillav1.RecordSet{Records: it.records}}
	} else {
		records.Content = &flotillav1.RecordBatch_CompressedRecords{CompressedRecords: it.compressed}
		records.Codec, records.RecordCount, records.UncompressedBytes = codec, int32(len(it.records)), int32(it.plainBytes)
	}
	if it.partition == noPartition {
		return &flotillav1.ProduceItem{Batch: records}
	}
	return &flotillav1.ProduceItem{Batch: records, Partition: new(it.partition)}
}

// Fills in the metadata of the records that a response has placed. A placement names only the first offset in its
// partition; which records follow there is derived with the broker's partitioner.
func (b *batch) setMetadata(placements []*flotillav1.Placement, id *flotillav1.InitProducerResponse) {
	wanted := func(e entry) bool { return e.delivery != nil && e.delivery.metadata != nil }
	if !slices.ContainsFunc(b.entries[b.settled:], wanted) {
		return
	}
	nextOffset := map[int32]int64{}
	for _, placement := range placements {
		nextOffset[placement.Partition] = placement.GetBaseOffset()
	}
	count := max(id.PartitionCount, 1)
	keyless := partitionOfKeyless(id.ProducerId, b.items[0].baseSequence, count)
	for i, e := range b.entries {
		partition := b.itemAt(i).partition
		if partition == noPartition {
			partition = e.partitionAmong(count, keyless)
		}
		offset, placed := nextOffset[partition]
		if !placed {
			continue
		}
		nextOffset[partition]++
		if i >= b.settled && wanted(e) {
			metadata := &e.delivery.metadata[e.index]
			metadata.Partition, metadata.Offset = partition, offset
		}
	}
}
