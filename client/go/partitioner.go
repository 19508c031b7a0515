package flotilla

import "encoding/binary"

// The partitioner of records.proto, which is also Kafka's default.
func partitionOfKey(key []byte, partitionCount int32) int32 {
	return int32(murmur2(key)&0x7fffffff) % partitionCount
}

// Where a broker puts the records without a key of a batch that names no partition.
func partitionOfKeyless(producerID, baseSequence int64, partitionCount int32) int32 {
	var key [16]byte
	binary.BigEndian.PutUint64(key[:8], uint64(producerID))
	binary.BigEndian.PutUint64(key[8:], uint64(baseSequence))
	return partitionOfKey(key[:], partitionCount)
}

func murmur2(data []byte) uint32 {
	const seed, multiplier = 0x9747b28c, 0x5bd1e995
	hash := seed ^ uint32(len(data))
	for ; len(data) >= 4; data = data[4:] {
		word := binary.LittleEndian.Uint32(data) * multiplier
		hash = hash*multiplier ^ (word^word>>24)*multiplier
	}
	if len(data) > 0 {
		var tail [4]byte
		copy(tail[:], data)
		hash = (hash ^ binary.LittleEndian.Uint32(tail[:])) * multiplier
	}
	hash = (hash ^ hash>>13) * multiplier
	return hash ^ hash>>15
}
