// Writes the data files of a new backup. Nothing that is written counts until the manifest is, so chunks are acknowledged from memory.
#pragma once

#include <future>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "client/copy/backup/format.h"
#include "client/copy/backup/object_store.h"
#include "client/copy/transfer.h"

namespace flotilla::copy {

// Packs blocks into files, and adds the files to the manifest. One file is uploaded while the next is filled.
class DataFileWriter {
 public:
  // Both outlive the writer.
  DataFileWriter(ObjectStore& store, Manifest& manifest, size_t file_bytes) : store_(store), manifest_(manifest), file_bytes_(file_bytes) {}

  // Sets the location of `block`. The error may be that of an earlier file; after one, the backup has failed.
  Error Append(const google::protobuf::MessageLite& message, BlockRef* block);
  // Returns when every block is stored.
  Error Finish();

 private:
  Error CloseFile();
  Error AwaitUpload();

  ObjectStore& store_;
  Manifest& manifest_;
  const size_t file_bytes_;
  uint32_t next_number_ = 0;
  int index_ = 0;        // of the open file, in the manifest
  std::string content_;  // empty: no file is open
  std::future<Error> upload_;
};

// Collects each partition's chunks into blocks, and adds the blocks to the partition's entry in the manifest.
class BackupWriter final : public Writer {
 public:
  BackupWriter(DataFileWriter& files, size_t block_bytes) : files_(files), block_bytes_(block_bytes) {}

  // Before its cursor is opened. `entry` outlives the writer, and has the end offset to continue at.
  void AddPartition(const TopicKey& topic, int32_t partition, backup::v1::Partition* entry);
  // Closes the open blocks. The entries are complete only after this.
  Error Flush();

  void Open(CursorId cursor, const WriteTo& to) override;
  void Close(CursorId cursor) override;
  void EndOffset(CursorId cursor) override;
  void Write(CursorId cursor, Chunk chunk) override;
  std::vector<WriteEvent> Poll(Duration timeout) override;

 private:
  struct OpenBlock {
    backup::v1::Partition* entry = nullptr;  // its end offset includes the open block
    backup::v1::Records records = {};        // the first offset and the batches
    size_t bytes = 0;
  };

  Error Append(OpenBlock& open, const Chunk& chunk);
  Error CloseBlock(OpenBlock& open);

  DataFileWriter& files_;
  const size_t block_bytes_;
  std::map<std::pair<TopicKey, int32_t>, OpenBlock> partitions_;
  std::map<CursorId, OpenBlock*> cursors_;
  std::vector<std::pair<CursorId, Chunk>> queued_;
  std::vector<WriteEvent> events_;
  size_t open_bytes_ = 0;
  Error failure_;
};

}  // namespace flotilla::copy
