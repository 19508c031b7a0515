package flotilla.client;

import com.google.protobuf.ByteString;

/** The partitioner of records.proto: 32-bit MurmurHash2 of the key, modulo the number of partitions. */
final class Partitioner {
  /** Means that no explicit partition was given. */
  static final int ANY = -1;

  private static final int SEED = 0x9747b28c;
  private static final int MULTIPLIER = 0x5bd1e995;

  private Partitioner() {}

  static int partitionOf(ByteString key, int partitions) {
    int size = key.size();
    int hash = SEED ^ size;
    int tail = size - size % 4;
    for (int at = 0; at < tail; at += 4) {
      int word = littleEndian(key, at, at + 4) * MULTIPLIER;
      hash = (hash * MULTIPLIER) ^ ((word ^ (word >>> 24)) * MULTIPLIER);
    }
    if (tail < size) {
      hash = (hash ^ littleEndian(key, tail, size)) * MULTIPLIER;
    }
    hash = (hash ^ (hash >>> 13)) * MULTIPLIER;
    return ((hash ^ (hash >>> 15)) & Integer.MAX_VALUE) % partitions;
  }

  private static int littleEndian(ByteString bytes, int from, int to) {
    int word = 0;
    for (int at = to - 1; at >= from; --at) {
      word = (word << 8) | (bytes.byteAt(at) & 0xff);
    }
    return word;
  }
}
