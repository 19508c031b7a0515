#include "storage/tier/partition_objects.h"

#include <algorithm>

namespace flotilla::tier {
namespace {

// One page of a listing.
constexpr size_t kDeletionsMax = 1000;
// Nearly every footer is smaller.
constexpr uint64_t kFooterGuessBytes = uint64_t{64} << 10;
// What one request of a verification reads, unless a single block is larger.
constexpr uint64_t kVerifyReadBytes = uint64_t{8} << 20;

// Without the marker, the store is another one or a lost mount, and what it lacks proves nothing.
Status CheckMarkerExists(objects::Store& store, const std::string& folder) {
  return store.GetRange(MarkerName(folder), {.position = 0, .bytes = 1}).status();
}

}  // namespace

Status PartitionObjects::Damaged(const ObjectId& object, const std::string& what) const {
  const std::string name = folder_ + FileName(object);
  return Status(Reason::kObjectDamaged, "the object with offsets " + std::to_string(object.first.value()) + " to " +
                                            std::to_string(object.end.value() - 1) + " " + what + ": " + name)
      .With("object", name)
      .With("first_offset", object.first.value())
      .With("end_offset", object.end.value());
}

template <typename Decode>
auto PartitionObjects::Read(const ObjectId& object, objects::ByteRange range, const Decode& decode) const -> decltype(decode(Bytes())) {
  for (bool repeated = false;; repeated = true) {
    const Result<Bytes> bytes = store_->GetRange(folder_ + FileName(object), range);
    if (objects::FailureOf(bytes.status()) == objects::Failure::kNotFound) {
      FLOTILLA_RETURN_IF_ERROR(CheckMarkerExists(*store_, folder_));
      return Damaged(object, "is missing").With("missing", "true");
    }
    if (!bytes.ok()) return objects::FailureOf(bytes.status()) ? bytes.status() : Damaged(object, "is unreadable");
    auto decoded = decode(*bytes);
    if (decoded.ok()) return decoded;
    if (repeated) return Damaged(object, "is damaged (" + std::string(decoded.status().message()) + ")");
  }
}

Status PartitionObjects::Upload(const BuiltObject& object) const {
  FLOTILLA_RETURN_IF_ERROR(store_->Put(folder_ + FileName(object.reference.object), object.content));
  return objects::Prefixed(ReadFooter(object.reference).status(), "the store did not keep an upload");
}

Result<Footer> PartitionObjects::ReadFooter(const Reference& reference) const {
  const auto decode = [&reference](const Bytes& bytes) -> Result<Footer> {
    FLOTILLA_ASSIGN_OR_RETURN(Footer footer, DecodeFooter(bytes.view(), reference.footer_position));
    const Reference& own = reference.level < footer.groups.size() ? footer.groups[reference.level].back() : footer.top;
    if (own != reference) return Status(Reason::kCorruptMessage, "it has the footer of another object");
    return footer;
  };
  const uint64_t bytes = std::min<uint64_t>(reference.footer_bytes, kObjectPartBytesMax);
  return Read(reference.object, {.position = reference.footer_position, .bytes = bytes}, decode);
}

Result<Footer> PartitionObjects::ReadFooter(const ObjectId& object, uint64_t size_bytes) const {
  if (size_bytes < kTrailerBytes) return Damaged(object, "is truncated");
  uint64_t bytes = std::min(size_bytes, kFooterGuessBytes);
  const auto decode = [&](const Bytes& tail) -> Result<std::optional<Footer>> {
    FLOTILLA_ASSIGN_OR_RETURN(const uint32_t footer_bytes, FooterBytes(tail.view()));
    if (footer_bytes > size_bytes || tail.size() != bytes) return Status(Reason::kCorruptMessage, "it is truncated");
    if (footer_bytes > bytes) return bytes = footer_bytes, std::optional<Footer>();
    FLOTILLA_ASSIGN_OR_RETURN(Footer footer, DecodeFooter(tail.view().substr(bytes - footer_bytes), size_bytes - footer_bytes));
    if (footer.object != object) return Status(Reason::kCorruptMessage, "it has the footer of another object");
    return std::optional(std::move(footer));
  };
  for (;;) {
    FLOTILLA_ASSIGN_OR_RETURN(std::optional<Footer> footer, Read(object, {.position = size_bytes - bytes, .bytes = bytes}, decode));
    if (footer) return *std::move(footer);
  }
}

Result<std::vector<storage::Entry>> PartitionObjects::ReadBlocks(const ObjectId& object, std::span<const Block> blocks) const {
  const uint64_t position = blocks.front().position;
  const objects::ByteRange range{.position = position, .bytes = blocks.back().position + blocks.back().size - position};
  return Read(object, range, [blocks](const Bytes& bytes) { return DecodeBlocks(bytes, blocks); });
}

Status PartitionObjects::Verify(const Reference& reference) const {
  FLOTILLA_ASSIGN_OR_RETURN(const Footer footer, ReadFooter(reference));
  for (auto first = footer.blocks.begin(); first != footer.blocks.end();) {
    const auto fits = [first](const Block& block) { return block.position + block.size - first->position <= kVerifyReadBytes; };
    const auto end = std::partition_point(first + 1, footer.blocks.end(), fits);
    FLOTILLA_RETURN_IF_ERROR(ReadBlocks(reference.object, {first, end}).status());
    first = end;
  }
  return {};
}

Result<bool> PartitionObjects::Walk(const References& references, const Wanted& wanted, const Visit& visit) const {
  for (const Reference& reference : references) {
    if (!wanted(reference.extent)) continue;
    Result<bool> continues = true;
    if (reference.level == 0) {
      continues = visit(reference);
    } else {
      FLOTILLA_ASSIGN_OR_RETURN(const Footer footer, ReadFooter(reference));
      continues = Walk(footer.groups[reference.level - 1], wanted, visit);
    }
    if (!continues.ok() || !*continues) return continues;
  }
  return true;
}

Result<std::vector<References>> PartitionObjects::PathTo(const References& references, Offset offset) const {
  std::vector<References> path = {references};
  for (;;) {
    const auto next = FirstEndingAfter(path.back(), offset);
    CHECK(next != path.back().end()) << offset;
    const size_t level = next->level;
    if (level == 0) return path;
    FLOTILLA_ASSIGN_OR_RETURN(Footer footer, ReadFooter(*next));
    path.push_back(std::move(footer.groups[level - 1]));
  }
}

Status PartitionObjects::Describe(const std::string& name, const StoredDescription& description) const {
  FLOTILLA_RETURN_IF_ERROR(store_->Put(folder_ + name, EncodeDescription(description)));
  FLOTILLA_ASSIGN_OR_RETURN(const auto listed, store_->List(folder_ + std::string(kDescriptionFolder), kDeletionsMax));
  for (const objects::ObjectInfo& info : listed) {
    if (info.name < folder_ + name) FLOTILLA_RETURN_IF_ERROR(store_->Delete(info.name));
  }
  return {};
}

Result<bool> PartitionObjects::DeleteBefore(Offset log_start, Term term) const {
  FLOTILLA_ASSIGN_OR_RETURN(const std::vector<objects::ObjectInfo> listed, store_->List(folder_, kDeletionsMax));
  std::vector<std::string> expired;
  bool has_object = false;
  for (const objects::ObjectInfo& info : listed) {
    const std::string_view file = std::string_view(info.name).substr(folder_.size());
    // An interrupted upload to a directory leaves its name with a suffix.
    const std::optional<ObjectId> object = ParseFileName(file.substr(0, file.ends_with(".tmp") ? file.find(".log") + 4 : file.size()));
    const bool passed = object && object->end <= log_start && object->term <= term;
    if (passed || ParseStartFileName(file).value_or(log_start) < log_start) expired.push_back(info.name);
    has_object |= passed;
  }
  if (!has_object) return true;
  // First, so that a reader of the store can tell these objects from lost ones.
  FLOTILLA_RETURN_IF_ERROR(store_->Put(folder_ + StartFileName(log_start), Bytes()));
  for (const std::string& name : expired) FLOTILLA_RETURN_IF_ERROR(store_->Delete(name));
  return listed.size() < kDeletionsMax;
}

Result<bool> EmptyFolder(objects::Store& store, const std::string& folder) {
  CHECK_EQ(std::ranges::count(folder, '/'), 2) << folder;
  FLOTILLA_ASSIGN_OR_RETURN(const std::vector<objects::ObjectInfo> listed, store.List(folder, kDeletionsMax));
  for (const objects::ObjectInfo& info : listed) FLOTILLA_RETURN_IF_ERROR(store.Delete(info.name));
  FLOTILLA_RETURN_IF_ERROR(CheckMarkerExists(store, folder));
  return listed.size() < kDeletionsMax;
}

}  // namespace flotilla::tier
