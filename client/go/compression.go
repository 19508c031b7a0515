package flotilla

import (
	"encoding/binary"
	"errors"
	"fmt"

	"flotilla.internal/flotilla/flotillav1"
)

// Compression is the codec of a producer's batches. Consumers need no setting: brokers decompress for them.
type Compression string

// The codecs.
const (
	NoCompression Compression = "none"
	// LZ4 is built in.
	LZ4 Compression = "lz4"
	// Zstd needs ProducerOptions.ZstdEncoder.
	Zstd Compression = "zstd"
)

// Encoder appends src to dst as one compressed frame. The *Encoder of github.com/klauspost/compress/zstd is one.
type Encoder interface {
	EncodeAll(src, dst []byte) []byte
}

// The zero value does not compress.
type compressor struct {
	codec   flotillav1.Codec
	encoder Encoder
}

func (o *ProducerOptions) compressor() (compressor, error) {
	switch o.Compression {
	case "", NoCompression:
		return compressor{}, nil
	case LZ4:
		return compressor{flotillav1.Codec_CODEC_LZ4, &lz4Encoder{}}, nil
	case Zstd:
		if o.ZstdEncoder == nil {
			return compressor{}, errors.New("flotilla: zstd needs a library: go get github.com/klauspost/compress/zstd, " +
				"and set ProducerOptions.ZstdEncoder to the result of zstd.NewWriter(nil)")
		}
		return compressor{flotillav1.Codec_CODEC_ZSTD, o.ZstdEncoder}, nil
	}
	return compressor{}, fmt.Errorf("flotilla: compression %q is unknown; use none, lz4 or zstd", o.Compression)
}

// --- LZ4: the frame format, with greedy matching

const (
	// Magic number; version 1 with independent blocks and no checksums; blocks of up to 4 MiB; the header's checksum.
	lz4FrameHeader = "\x04\x22\x4d\x18\x60\x70\x73"
	lz4BlockBytes  = 4 << 20
	lz4StoredBlock = 1 << 31 // flag in a block's size: not compressed

	lz4MatchMin     = 4
	lz4DistanceMax  = 65535
	lz4LastLiterals = 5  // a block ends with at least this many literals
	lz4LastMatch    = 12 // and its last match begins at least this far before the end
	lz4HashBits     = 13
)

// For one goroutine.
type lz4Encoder struct {
	// The last position of each hash of four bytes. Entries of earlier blocks do no harm: a match is verified.
	positions [1 << lz4HashBits]int32
}

func (e *lz4Encoder) EncodeAll(src, dst []byte) []byte {
	dst = append(dst, lz4FrameHeader...)
	for len(src) > 0 {
		block := src[:min(len(src), lz4BlockBytes)]
		src = src[len(block):]
		start := len(dst) + 4
		dst = e.appendBlock(append(dst, 0, 0, 0, 0), block)
		size := uint32(len(dst) - start)
		if int(size) >= len(block) {
			dst, size = append(dst[:start], block...), uint32(len(block))|lz4StoredBlock
		}
		binary.LittleEndian.PutUint32(dst[start-4:], size)
	}
	return append(dst, 0, 0, 0, 0) // the end mark
}

func (e *lz4Encoder) appendBlock(dst, block []byte) []byte {
	anchor := 0 // the first byte that is not encoded yet
	for at := 0; at < len(block)-lz4LastMatch; {
		word := binary.LittleEndian.Uint32(block[at:])
		slot := &e.positions[word*2654435761>>(32-lz4HashBits)]
		match := int(*slot)
		*slot = int32(at)
		if match >= at || at-match > lz4DistanceMax || binary.LittleEndian.Uint32(block[match:]) != word {
			at += 1 + (at-anchor)>>6 // longer steps through data that does not compress
			continue
		}
		length := lz4MatchMin
		for at+length < len(block)-lz4LastLiterals && block[match+length] == block[at+length] {
			length++
		}
		dst = appendLZ4Literals(dst, block[anchor:at], length-lz4MatchMin)
		dst = binary.LittleEndian.AppendUint16(dst, uint16(at-match))
		dst = appendLZ4Length(dst, length-lz4MatchMin)
		at += length
		anchor = at
	}
	return appendLZ4Literals(dst, block[anchor:], 0)
}

// The token of a sequence holds both lengths up to 15.
func appendLZ4Literals(dst, literals []byte, matchLength int) []byte {
	dst = append(dst, byte(min(len(literals), 15)<<4|min(matchLength, 15)))
	return append(appendLZ4Length(dst, len(literals)), literals...)
}

// The part of a length that does not fit into the token.
func appendLZ4Length(dst []byte, length int) []byte {
	if length < 15 {
		return dst
	}
	for length -= 15; length >= 255; length -= 255 {
		dst = append(dst, 255)
	}
	return append(dst, byte(length))
}
