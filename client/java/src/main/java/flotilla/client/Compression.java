package flotilla.client;

import com.github.luben.zstd.Zstd;
import com.google.protobuf.ByteString;
import flotilla.v1.Codec;
import flotilla.v1.RecordBatch;
import flotilla.v1.RecordSet;
import java.io.IOException;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import net.jpountz.lz4.LZ4FrameOutputStream;

/** How a producer compresses its batches. Each codec needs its library on the class path. Consumers need none. */
public enum Compression {
  /** No compression. */
  NONE(Codec.CODEC_NONE, ""),
  /** The faster codec. Needs {@code at.yawk.lz4:lz4-java}. */
  LZ4(Codec.CODEC_LZ4, "at.yawk.lz4:lz4-java"),
  /** The codec with the smaller batches. Needs {@code com.github.luben:zstd-jni}. */
  ZSTD(Codec.CODEC_ZSTD, "com.github.luben:zstd-jni");

  private final Codec codec;
  private final String library;

  Compression(Codec codec, String library) {
    this.codec = codec;
    this.library = library;
  }

  /** Throws IllegalArgumentException if the library is missing. */
  void checkAvailable() {
    try {
      encode(RecordSet.getDefaultInstance());
    } catch (LinkageError missing) {
      throw new IllegalArgumentException(this + " compression needs the dependency " + library + "; add it", missing);
    }
  }

  /** A batch that would not get smaller stays uncompressed. */
  RecordBatch.Builder encode(RecordSet records) {
    RecordBatch.Builder batch = RecordBatch.newBuilder();
    if (this == NONE) {
      return batch.setRecords(records);
    }
    ByteString frame = this == LZ4 ? Lz4Frame.of(records) : ZstdFrame.of(records);
    if (frame.size() >= records.getSerializedSize()) {
      return batch.setRecords(records);
    }
    return batch.setCodec(codec).setCompressedRecords(frame)
        .setRecordCount(records.getRecordsCount()).setUncompressedBytes(records.getSerializedSize());
  }

  // Each library is named in a class of its own, which is loaded only when its codec is used.

  private static final class Lz4Frame {
    static ByteString of(RecordSet records) {
      ByteString.Output frame = ByteString.newOutput();
      try (OutputStream out = new LZ4FrameOutputStream(frame, LZ4FrameOutputStream.BLOCKSIZE.SIZE_64KB)) {
        records.writeTo(out);
      } catch (IOException impossible) {
        throw new UncheckedIOException(impossible);
      }
      return frame.toByteString();
    }
  }

  private static final class ZstdFrame {
    private static final int LEVEL = 1;

    static ByteString of(RecordSet records) {
      return ByteString.copyFrom(Zstd.compress(records.toByteArray(), LEVEL));
    }
  }
}
