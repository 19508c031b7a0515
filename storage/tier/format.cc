#include "storage/tier/format.h"

#include <functional>
#include <numeric>
#include <utility>

#include "storage/base/crc32c.h"

namespace flotilla::tier {
namespace {

constexpr std::string_view kObjectMagic = "flottie1";
constexpr std::string_view kDescriptionMagic = "flottop1";

Status Malformed(const std::string& what) { return Status(Reason::kCorruptMessage, what); }

Extent Joined(Extent extent, const Extent& next) {
  extent.end = next.end;
  extent.bytes += next.bytes;
  extent.max_timestamp_ms = std::max(extent.max_timestamp_ms, next.max_timestamp_ms);
  extent.last_append_ms = std::max(extent.last_append_ms, next.last_append_ms);
  return extent;
}

// `items` is not empty.
template <typename Items>
Extent JoinedExtents(const Items& items) {
  Extent whole = items.front().extent;
  for (size_t i = 1; i < items.size(); ++i) whole = Joined(whole, items[i].extent);
  return whole;
}

template <typename Items>
bool AreConsecutive(const Items& items) {
  for (size_t i = 0; i < items.size(); ++i) {
    if (items[i].extent.first >= items[i].extent.end || (i > 0 && items[i].extent.first != items[i - 1].extent.end)) return false;
  }
  return true;
}

uint32_t WithEntryChecksum(uint32_t checksum, const storage::EntryHeader& header) {
  char bytes[sizeof header.checksum];
  PutLittle(header.checksum, bytes);
  return crc32c::Extend(checksum, bytes, sizeof bytes);
}

void AppendCount(size_t count, std::string* out) { AppendLittle<uint32_t>(static_cast<uint32_t>(count), out); }
Offset TakeOffset(ByteReader* in) { return Offset{in->Little<uint64_t>()}; }

void AppendExtent(const Extent& extent, std::string* out) {
  for (const uint64_t number : {extent.first.value(), extent.end.value(), extent.bytes_before, extent.bytes})
    AppendLittle<uint64_t>(number, out);
  for (const int64_t time : {extent.max_timestamp_ms, extent.first_append_ms, extent.last_append_ms}) AppendLittle<int64_t>(time, out);
}

Extent TakeExtent(ByteReader* in) {
  return {.first = TakeOffset(in),
          .end = TakeOffset(in),
          .bytes_before = in->Little<uint64_t>(),
          .bytes = in->Little<uint64_t>(),
          .max_timestamp_ms = in->Little<int64_t>(),
          .first_append_ms = in->Little<int64_t>(),
          .last_append_ms = in->Little<int64_t>()};
}

void AppendTopic(const TopicDescription& topic, std::string* out) {
  AppendSized(topic.name, out);
  AppendLittle<uint32_t>(topic.partition_count, out);
  AppendLittle<uint32_t>(topic.replication_factor, out);
  AppendLittle<int64_t>(topic.created_at_ms, out);
  AppendLittle<uint64_t>(topic.config_version, out);
  AppendCount(topic.settings.size(), out);
  for (const auto& [name, value] : topic.settings) {
    AppendSized(name, out);
    AppendSized(value, out);
  }
}

TopicDescription TakeTopic(ByteReader* in) {
  TopicDescription topic{.name = std::string(in->TakeSized()),
                         .partition_count = in->Little<uint32_t>(),
                         .replication_factor = in->Little<uint32_t>(),
                         .created_at_ms = in->Little<int64_t>(),
                         .config_version = in->Little<uint64_t>()};
  for (auto left = in->Little<uint32_t>(); left > 0 && in->ok(); --left) {
    const std::string name(in->TakeSized());
    topic.settings[name] = in->TakeSized();
  }
  return topic;
}

void AppendFooter(const Footer& footer, std::string* out) {
  const size_t start = out->size();
  AppendLittle<uint64_t>(footer.object.term.value(), out);
  AppendLittle<uint64_t>(footer.object.random, out);
  AppendLittle<uint64_t>(footer.log_start.value(), out);
  AppendTopic(footer.topic, out);
  AppendCount(footer.blocks.size(), out);
  for (const Block& block : footer.blocks) {
    AppendExtent(block.extent, out);
    AppendLittle<uint32_t>(block.size, out);
    AppendLittle<uint32_t>(block.checksum, out);
  }
  AppendCount(footer.aborted.size(), out);
  for (const OffsetRange& range : footer.aborted) {
    AppendLittle<uint64_t>(range.first.value(), out);
    AppendLittle<uint64_t>(range.end.value(), out);
  }
  AppendLittle<uint8_t>(static_cast<uint8_t>(footer.groups.size()), out);
  for (const References& group : footer.groups) AppendReferences(group, out);
  AppendLittle<uint32_t>(crc32c::Value(std::string_view(*out).substr(start)), out);
  AppendCount(out->size() - start + sizeof(uint32_t) + kObjectMagic.size(), out);
  out->append(kObjectMagic);
}

// Returns the size of the blocks.
uint64_t TakeBlocks(ByteReader* in, std::vector<Block>* blocks) {
  uint64_t position = 0;
  for (auto left = in->Little<uint32_t>(); left > 0 && in->ok(); --left) {
    blocks->push_back({.extent = TakeExtent(in), .position = position, .size = in->Little<uint32_t>(), .checksum = in->Little<uint32_t>()});
    position += blocks->back().size;
  }
  return position;
}

// Reads the groups, and ends each with the reference to this object.
Status TakeGroups(ByteReader* in, Footer* footer) {
  for (auto left = in->Little<uint8_t>(); left > 0; --left) {
    FLOTILLA_ASSIGN_OR_RETURN(References group, TakeReferences(in));
    group.push_back(footer->top);
    const auto has_level = [footer](const Reference& reference) { return reference.level == footer->top.level; };
    if (!AreConsecutive(group) || !std::ranges::all_of(group, has_level)) return Malformed("its footer lists an invalid group");
    footer->top.extent = JoinedExtents(group);
    ++footer->top.level;
    footer->groups.push_back(std::move(group));
  }
  return {};
}

Status DecodeBlock(const Bytes& bytes, const Block& block, std::vector<storage::Entry>* entries) {
  Offset next = block.extent.first;
  uint32_t checksum = 0;
  for (size_t at = 0; at < bytes.size();) {
    FLOTILLA_ASSIGN_OR_RETURN(const storage::EntryHeader header, storage::DecodeEntryHeader(bytes.view().substr(at)));
    at += storage::kEncodedHeaderBytes;
    if (header.payload_bytes > bytes.size() - at) return Malformed("an entry is longer than its block");
    entries->push_back({.header = header, .payload = bytes.Slice(at, header.payload_bytes)});
    FLOTILLA_RETURN_IF_ERROR(storage::VerifyEntry(entries->back()));
    const bool known = header.has_records() ? storage::DecodeBatchHeader(entries->back().payload.view()).ok()
                                            : header.kind == storage::EntryKind::kGap && header.record_count != 0;
    if (!known || header.base_offset != next) return Malformed("a block has an unexpected entry");
    at += header.payload_bytes;
    next = header.end_offset();
    checksum = WithEntryChecksum(checksum, header);
  }
  return next == block.extent.end && checksum == block.checksum ? Status()
                                                                : Malformed("a block differs from its description in the footer");
}

}  // namespace

void AppendReferences(std::span<const Reference> references, std::string* out) {
  AppendCount(references.size(), out);
  for (const Reference& reference : references) {
    AppendExtent(reference.extent, out);
    const ObjectId& object = reference.object;
    for (const uint64_t number : {object.first.value(), object.term.value(), object.random, reference.footer_position}) {
      AppendLittle<uint64_t>(number, out);
    }
    AppendLittle<uint32_t>(reference.footer_bytes, out);
    AppendLittle<uint8_t>(reference.level, out);
  }
}

Result<References> TakeReferences(ByteReader* in) {
  References references;
  for (auto left = in->Little<uint32_t>(); left > 0 && in->ok(); --left) {
    const Extent extent = TakeExtent(in);
    references.push_back(
        {.extent = extent,
         .object = {.first = TakeOffset(in), .end = extent.end, .term = Term{in->Little<uint64_t>()}, .random = in->Little<uint64_t>()},
         .footer_position = in->Little<uint64_t>(),
         .footer_bytes = in->Little<uint32_t>(),
         .level = in->Little<uint8_t>()});
  }
  if (!in->ok() || !AreConsecutive(references)) return Malformed("a list of objects is invalid");
  return references;
}

void ObjectBuilder::AddBatch(const storage::Entry& entry, int64_t append_ms, bool aborted) {
  const storage::EntryHeader& header = entry.header;
  const Extent extent{.first = gaps_.empty() ? header.base_offset : gaps_.front().header.base_offset,
                      .end = header.end_offset(),
                      .bytes_before = bytes_before_,
                      .bytes = entry.payload.size(),
                      .max_timestamp_ms = header.max_timestamp_ms,
                      .first_append_ms = append_ms,
                      .last_append_ms = append_ms};
  bytes_before_ = extent.bytes_end();
  last_term_ = header.term;
  if (blocks_.empty() || blocks_.back().size + entry.bytes() > block_bytes_) {
    blocks_.push_back({.extent = extent, .position = content_.size()});
  } else {
    blocks_.back().extent = Joined(blocks_.back().extent, extent);
  }
  for (const storage::Entry& gap : std::exchange(gaps_, {})) Append(gap);
  Append(entry);
  if (!aborted) return;
  if (aborted_.empty() || aborted_.back().end != header.base_offset) aborted_.push_back({.first = header.base_offset, .end = {}});
  aborted_.back().end = header.end_offset();
}

void ObjectBuilder::Append(const storage::Entry& entry) {
  storage::EncodeEntryHeader(entry.header, &content_);
  content_.append(entry.payload.view());
  Block& block = blocks_.back();
  block.size = static_cast<uint32_t>(content_.size() - block.position);
  block.checksum = WithEntryChecksum(block.checksum, entry.header);
}

BuiltObject ObjectBuilder::Finish(Footer footer) && {
  footer.object.term = std::max(footer.object.term, last_term_);
  footer.blocks = std::move(blocks_);
  footer.aborted = std::move(aborted_);
  const size_t position = content_.size();
  AppendFooter(footer, &content_);
  const Reference reference = DecodeFooter(std::string_view(content_).substr(position), position)->top;
  return {.content = Bytes(std::move(content_)), .reference = reference};
}

Result<uint32_t> FooterBytes(std::string_view tail) {
  if (tail.size() < kTrailerBytes || !tail.ends_with(kObjectMagic)) return Malformed("it does not end with a footer");
  const auto bytes = GetLittle<uint32_t>(tail.data() + tail.size() - kObjectMagic.size() - sizeof(uint32_t));
  if (bytes < kTrailerBytes || bytes > kObjectPartBytesMax) return Malformed("its footer has an invalid size");
  return bytes;
}

Result<Footer> DecodeFooter(std::string_view bytes, uint64_t position) {
  FLOTILLA_ASSIGN_OR_RETURN(const uint32_t footer_bytes, FooterBytes(bytes));
  const std::string_view body = bytes.substr(0, bytes.size() - kTrailerBytes);
  if (footer_bytes != bytes.size() || GetLittle<uint32_t>(bytes.data() + body.size()) != crc32c::Value(body)) {
    return Malformed("its footer fails its checksum");
  }
  ByteReader in(body);
  Footer footer;
  footer.object.term = Term{in.Little<uint64_t>()};
  footer.object.random = in.Little<uint64_t>();
  footer.log_start = TakeOffset(&in);
  footer.topic = TakeTopic(&in);
  const auto has_valid_size = [](const Block& block) { return block.size != 0 && block.size <= kObjectPartBytesMax; };
  if (TakeBlocks(&in, &footer.blocks) != position || footer.blocks.empty() || !AreConsecutive(footer.blocks) ||
      !std::ranges::all_of(footer.blocks, has_valid_size)) {
    return Malformed("its footer has an invalid index");
  }
  for (auto left = in.Little<uint32_t>(); left > 0 && in.ok(); --left) footer.aborted.push_back({TakeOffset(&in), TakeOffset(&in)});
  const Extent extent = JoinedExtents(footer.blocks);
  footer.object.first = extent.first;
  footer.object.end = extent.end;
  footer.top = {.extent = extent, .object = footer.object, .footer_position = position, .footer_bytes = footer_bytes, .level = 0};
  FLOTILLA_RETURN_IF_ERROR(TakeGroups(&in, &footer));
  if (!in.ok() || !in.AtEnd()) return Malformed("its footer has an unknown format");
  return footer;
}

Result<std::vector<storage::Entry>> DecodeBlocks(const Bytes& bytes, std::span<const Block> blocks) {
  const uint64_t start = blocks.front().position;
  if (blocks.back().position + blocks.back().size - start > bytes.size()) return Malformed("it is truncated");
  std::vector<storage::Entry> entries;
  entries.reserve(std::transform_reduce(blocks.begin(), blocks.end(), size_t{0}, std::plus(), std::mem_fn(&Block::entry_count)));
  for (const Block& block : blocks) FLOTILLA_RETURN_IF_ERROR(DecodeBlock(bytes.Slice(block.position - start, block.size), block, &entries));
  return entries;
}

void HideAborted(std::span<const OffsetRange> aborted, std::span<storage::Entry> entries) {
  for (storage::Entry& entry : entries) {
    const Offset offset = entry.header.base_offset;
    const auto range = std::ranges::partition_point(aborted, [offset](const OffsetRange& one) { return one.end <= offset; });
    if (range != aborted.end() && range->first <= offset) entry.header.kind = storage::EntryKind::kGap;
  }
}

Bytes EncodeDescription(const StoredDescription& description) {
  std::string out(kDescriptionMagic);
  AppendTopic(description.topic, &out);
  AppendLittle<uint8_t>(description.deleted ? 1 : 0, &out);
  AppendSized(description.holes, &out);
  AppendLittle<uint64_t>(description.log_start.value(), &out);
  AppendLittle<uint32_t>(crc32c::Value(out), &out);
  return Bytes(std::move(out));
}

Result<StoredDescription> DecodeDescription(std::string_view bytes) {
  if (!bytes.starts_with(kDescriptionMagic)) return Malformed("it has an unknown format");
  ByteReader in(bytes.substr(kDescriptionMagic.size()));
  StoredDescription description{
      .topic = TakeTopic(&in), .deleted = in.Little<uint8_t>() != 0, .holes = std::string(in.TakeSized()), .log_start = TakeOffset(&in)};
  const auto checksum = in.Little<uint32_t>();
  if (!in.ok() || !in.AtEnd() || checksum != crc32c::Value(bytes.substr(0, bytes.size() - sizeof checksum)))
    return Malformed("it is damaged");
  return description;
}

}  // namespace flotilla::tier
