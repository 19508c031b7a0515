// A partition's objects in a bucket, with its manifest.
#pragma once

#include <string>

#include "storage/tier/manifest.h"
#include "storage/tier/partition_objects.h"
#include "tests/support/memory_bucket.h"

namespace flotilla::tier {

inline constexpr char kTestFolder[] = "cluster/topic/0/";

class UploadedLog {
 public:
  static constexpr size_t kRecordBytes = 1000;

  // `store` outlives this. Three references fold.
  explicit UploadedLog(objects::Store& store) : objects(store, kTestFolder) { CHECK(store.Put("cluster/marker", Bytes::Static("m")).ok()); }

  // `aborted` is an offset.
  BuiltObject Build(size_t batches, Term term = Term{1}, uint64_t aborted = UINT64_MAX) {
    ObjectBuilder builder(manifest.uploaded_end().bytes_before, block_bytes);
    for (Offset offset = manifest.uploaded_end().offset; offset < manifest.uploaded_end().offset + batches * batch_records;
         offset = offset + batch_records) {
      std::string payload(storage::kBatchHeaderBytes + batch_bytes, static_cast<char>(offset.value()));
      storage::EncodeBatchHeader({}, payload.data());
      storage::Entry entry{.header = {}, .payload = Bytes(std::move(payload))};
      entry.header.term = term;
      entry.header.index = LogIndex{offset.value() + 1};
      entry.header.kind = storage::EntryKind::kData;
      entry.header.base_offset = offset;
      entry.header.record_count = batch_records;
      storage::SealEntry(&entry);
      builder.AddBatch(entry, 0, offset.value() == aborted);
    }
    return std::move(builder).Finish(
        {.object = {.term = term, .random = ++built_}, .topic = {.name = "t"}, .log_start = {}, .groups = manifest.GroupsToFold(3)});
  }

  void Upload(size_t batches, Term term = Term{1}, uint64_t aborted = UINT64_MAX) {
    const BuiltObject object = Build(batches, term, aborted);
    CHECK(objects.Upload(object).ok());
    manifest.Apply(manifest.ChangeForUpload(object.reference));
    manifest.Evict(manifest.uploaded_end());
  }

  const PartitionObjects objects;
  Manifest manifest;
  uint32_t batch_records = 1;
  size_t batch_bytes = kRecordBytes;
  size_t block_bytes = 1;  // each batch is a block

 private:
  uint64_t built_ = 0;
};

}  // namespace flotilla::tier
