// The bytes of an object: log entries in blocks, and a footer that indexes them. Pure. Grammar: README.md.
//
//   ObjectBuilder builder(bytes_before, block_bytes);
//   for (const storage::Entry& entry : entries) builder.Add(entry, header, aborted);
//   const BuiltObject object = std::move(builder).Finish({.object = {.term = term, .random = random}, .topic = topic});
//
// Decoders return CORRUPT_MESSAGE.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "storage/base/coding.h"
#include "storage/log/batch_header.h"
#include "storage/log/entry.h"
#include "storage/tier/names.h"

namespace flotilla::tier {

// What a reader allocates at most for a footer, and for a block.
inline constexpr uint64_t kObjectPartBytesMax = uint64_t{64} << 20;
inline constexpr size_t kTrailerBytes = 16;

// The offsets [first, end) of a block, an object or a group of objects. It has at least one batch.
struct Extent {
  Offset first;
  Offset end;
  // Payload bytes. `bytes_before` counts all that the partition had uploaded before.
  uint64_t bytes_before = 0;
  uint64_t bytes = 0;
  int64_t max_timestamp_ms = kNoTimestamp;
  int64_t first_append_ms = 0;
  int64_t last_append_ms = kNoTimestamp;  // the latest

  uint64_t bytes_end() const { return bytes_before + bytes; }
  bool operator==(const Extent&) const = default;
};

// Level 0 refers to an object. Level n refers to a group of references of level n - 1, which the footer of the group's last object lists.
struct Reference {
  Extent extent;
  ObjectId object;
  uint64_t footer_position = 0;
  uint32_t footer_bytes = 0;
  uint8_t level = 0;
  bool operator==(const Reference&) const = default;
};
using References = std::vector<Reference>;

// The unit of a read.
struct Block {
  Extent extent;
  uint64_t position = 0;
  uint32_t size = 0;
  uint32_t checksum = 0;  // of the checksums of its entries

  // All that is not payload is entry headers.
  size_t entry_count() const { return (size - std::min<uint64_t>(size, extent.bytes)) / storage::kEncodedHeaderBytes; }
  // The memory that it takes after DecodeBlocks. With small batches, that is much more than `size`.
  size_t decoded_bytes() const { return size + entry_count() * sizeof(storage::Entry); }
};

struct OffsetRange {
  Offset first;
  Offset end;
};

// What a restore needs to create the topic.
struct TopicDescription {
  std::string name;
  uint32_t partition_count = 0;
  uint32_t replication_factor = 0;
  int64_t created_at_ms = 0;
  uint64_t config_version = 0;
  std::map<std::string, std::string> settings = {};  // the topic's own, and its retention
  bool operator==(const TopicDescription&) const = default;
};

// What a partition's leader stores whenever it changes, also without new records.
struct StoredDescription {
  TopicDescription topic;
  bool deleted = false;    // and not purged yet
  std::string holes = {};  // a serialized flotilla.v1.CopyInfo with only those
  Offset log_start = {};
};
Bytes EncodeDescription(const StoredDescription& description);
Result<StoredDescription> DecodeDescription(std::string_view bytes);

struct Footer {
  ObjectId object;
  TopicDescription topic;
  Offset log_start;  // at the upload
  // groups[n] has references of level n. Each group ends with a reference to this object, which is derived and not stored.
  std::vector<References> groups = {};
  std::vector<Block> blocks = {};
  std::vector<OffsetRange> aborted = {};  // the records of aborted transactions, ascending
  Reference top = {};                     // the reference of the highest level; not stored
};

struct BuiltObject {
  Bytes content;
  Reference reference;
};

class ObjectBuilder {
 public:
  ObjectBuilder(uint64_t bytes_before, size_t block_bytes) : bytes_before_(bytes_before), block_bytes_(block_bytes) {}

  void Reserve(size_t bytes) { content_.reserve(bytes); }
  // Entries are added in the order of the log. A gap is left out unless a batch follows it, so that it expires with that batch.
  void AddGap(const storage::Entry& gap) { gaps_.push_back(gap); }
  void AddBatch(const storage::Entry& entry, int64_t append_ms, bool aborted);
  size_t size() const { return content_.size(); }
  // `footer` has all that does not follow from the entries, and groups without this object. Its term is raised to the last batch's.
  // At least one batch was added.
  BuiltObject Finish(Footer footer) &&;

 private:
  void Append(const storage::Entry& entry);

  uint64_t bytes_before_;
  const size_t block_bytes_;
  Term last_term_;
  std::string content_;
  std::vector<storage::Entry> gaps_;
  std::vector<Block> blocks_;
  std::vector<OffsetRange> aborted_;
};

// The size of the footer, from the last kTrailerBytes or more of its object.
Result<uint32_t> FooterBytes(std::string_view tail);
// `position`: where `bytes` start in the object.
Result<Footer> DecodeFooter(std::string_view bytes, uint64_t position);
// `bytes` are those of the consecutive `blocks`, at least one. Verifies every entry. The payloads share `bytes`.
Result<std::vector<storage::Entry>> DecodeBlocks(const Bytes& bytes, std::span<const Block> blocks);
// Turns the aborted batches among `entries` into gaps, for read committed.
void HideAborted(std::span<const OffsetRange> aborted, std::span<storage::Entry> entries);

void AppendReferences(std::span<const Reference> references, std::string* out);
// They must be consecutive.
Result<References> TakeReferences(ByteReader* in);

// The first of the consecutive blocks or references that ends after `offset`.
template <typename Items>
auto FirstEndingAfter(const Items& items, Offset offset) {
  return std::ranges::partition_point(items, [offset](const auto& item) { return item.extent.end <= offset; });
}

}  // namespace flotilla::tier
