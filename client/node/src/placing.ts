// Derives the partition that the broker chose for a record, so that each `send` can report it. The rules are those of records.proto and
// ProduceItem.partition.

/** 32-bit MurmurHash2 without its sign. */
export function murmur2(data: Uint8Array): number {
  const m = 0x5bd1e995;
  const whole = data.length & ~3;
  let h = 0x9747b28c ^ data.length;
  for (let i = 0; i < whole; i += 4) {
    let k = data[i]! | (data[i + 1]! << 8) | (data[i + 2]! << 16) | (data[i + 3]! << 24);
    k = Math.imul(k, m);
    h = Math.imul(h, m) ^ Math.imul(k ^ (k >>> 24), m);
  }
  for (let i = data.length - 1; i >= whole; --i) h ^= data[i]! << (8 * (i - whole));
  if (data.length > whole) h = Math.imul(h, m);
  h = Math.imul(h ^ (h >>> 13), m);
  return (h ^ (h >>> 15)) & 0x7fffffff;
}

/** For records without a key: they stay together, and go by the item that they are in. */
export function hashOfItem(producerId: bigint, baseSequence: bigint): number {
  const bytes = Buffer.alloc(16);
  bytes.writeBigInt64BE(producerId, 0);
  bytes.writeBigInt64BE(baseSequence, 8);
  return murmur2(bytes);
}
