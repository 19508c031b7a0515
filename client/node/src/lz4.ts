// Writes an LZ4 frame. Node has no LZ4 of its own, and a client only compresses: the brokers decompress for it.
//
//   frame    = header block* 0x00000000
//   block    = size (u32, little-endian) sequence*
//   sequence = token literals [distance (u16)]      ; the last one of a block has no match
const HEADER = [0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82]; // magic; independent blocks of 64 KiB without checksums; the header's checksum
const BLOCK_BYTES = 64 << 10;
const STORED = 0x80000000; // in a block's size: the block is not compressed
const MATCH_BYTES_MIN = 4;
// The format wants a block to end in 5 literals, and its last match to begin at least 12 bytes before the end.
const LAST_LITERALS = 5;
const LAST_MATCH_MARGIN = 12;
const HASH_BITS = 13;

export function lz4(input: Buffer): Buffer {
  const blocks = Math.ceil(input.length / BLOCK_BYTES);
  // A block is compressed in place before it is known whether that pays: it may grow by a 255th.
  const frame = Buffer.allocUnsafe(HEADER.length + input.length + 4 * blocks + 4 + 512);
  frame.set(HEADER);
  let end = HEADER.length;
  for (let from = 0; from < input.length; from += BLOCK_BYTES) {
    const block = input.subarray(from, from + BLOCK_BYTES);
    const size = compressBlock(block, frame.subarray(end + 4));
    frame.writeUInt32LE(size < block.length ? size : STORED + block.length, end);
    end += 4 + (size < block.length ? size : block.copy(frame, end + 4));
  }
  return frame.subarray(0, frame.writeUInt32LE(0, end));
}

const lastSeen = new Uint16Array(1 << HASH_BITS); // by the hash of four bytes: their position in the block

// Greedy: takes the first match that the hash table knows. Returns the size.
function compressBlock(block: Buffer, out: Buffer): number {
  lastSeen.fill(0);
  let size = 0;
  let literalsFrom = 0;
  for (let at = 1; at <= block.length - LAST_MATCH_MARGIN; ) {
    const word = block.readInt32LE(at);
    const hash = Math.imul(word, 0x9e3779b1) >>> (32 - HASH_BITS);
    const earlier = lastSeen[hash]!;
    lastSeen[hash] = at;
    if (block.readInt32LE(earlier) !== word) {
      at += 1 + ((at - literalsFrom) >> 6); // longer steps through data that does not compress
      continue;
    }
    let length = MATCH_BYTES_MIN;
    while (at + length < block.length - LAST_LITERALS && block[at + length] === block[earlier + length]) ++length;
    const extra = length - MATCH_BYTES_MIN;
    out[size] = (Math.min(at - literalsFrom, 15) << 4) | Math.min(extra, 15);
    size = writeLiterals(block, literalsFrom, at, out, size + 1);
    size = writeLongLength(extra, out, out.writeUInt16LE(at - earlier, size));
    literalsFrom = at += length;
  }
  out[size] = Math.min(block.length - literalsFrom, 15) << 4;
  return writeLiterals(block, literalsFrom, block.length, out, size + 1);
}

function writeLiterals(block: Buffer, from: number, to: number, out: Buffer, size: number): number {
  size = writeLongLength(to - from, out, size);
  for (let at = from; at < to; ++at) out[size++] = block[at]!;
  return size;
}

// What the four bits in the token cannot hold.
function writeLongLength(length: number, out: Buffer, size: number): number {
  for (let rest = length - 15; rest >= 0; rest -= 255) out[size++] = Math.min(rest, 255);
  return size;
}
