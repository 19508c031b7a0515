// The objects of one partition in a store. Every call blocks on requests. Any thread.
//
// Errors are STORE_UNAVAILABLE, or OBJECT_DAMAGED (object, first_offset, end_offset) if the store works and has no such object, or
// returns wrong bytes twice.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "storage/objects/object_store.h"
#include "storage/tier/format.h"

namespace flotilla::tier {

class PartitionObjects {
 public:
  // `store` outlives this. `folder` is a PartitionFolder.
  PartitionObjects(objects::Store& store, std::string folder) : store_(&store), folder_(std::move(folder)) {}

  // Succeeds only if the footer can be read back.
  Status Upload(const BuiltObject& object) const;
  // Stores it under `name`, which is a DescriptionName, and then deletes the earlier descriptions.
  Status Describe(const std::string& name, const StoredDescription& description) const;
  // Has a group for each level below that of `reference`.
  Result<Footer> ReadFooter(const Reference& reference) const;
  // For an object from a listing.
  Result<Footer> ReadFooter(const ObjectId& object, uint64_t size_bytes) const;
  // Consecutive blocks of the object, with one request.
  Result<std::vector<storage::Entry>> ReadBlocks(const ObjectId& object, std::span<const Block> blocks) const;
  // Reads the whole object, and verifies the checksums of its footer and of every entry.
  Status Verify(const Reference& reference) const;

  // Visits the objects in order, until `visit` returns false. Skips the objects and groups that are not `wanted`. Returns whether it
  // reached the end.
  using Wanted = std::function<bool(const Extent&)>;
  using Visit = std::function<Result<bool>(const Reference&)>;
  Result<bool> Walk(const References& references, const Wanted& wanted, const Visit& visit) const;
  // The lists on the way from `references` to the object with `offset`, which they cover. The last list has that object.
  Result<std::vector<References>> PathTo(const References& references, Offset offset) const;

  // Deletes objects that end at or before `log_start` and are of no later term. Returns false if more are left.
  Result<bool> DeleteBefore(Offset log_start, Term term) const;

 private:
  template <typename Decode>
  auto Read(const ObjectId& object, objects::ByteRange range, const Decode& decode) const -> decltype(decode(Bytes()));
  Status Damaged(const ObjectId& object, const std::string& what) const;

  objects::Store* store_;
  std::string folder_;
};

// Deletes objects below `folder`, which is a TopicFolder. Returns false if more are left.
Result<bool> EmptyFolder(objects::Store& store, const std::string& folder);

}  // namespace flotilla::tier
