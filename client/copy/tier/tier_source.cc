#include "client/copy/tier/tier_source.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <thread>
#include <utility>

#include "client/copy/backup/errors.h"
#include "client/copy/backup/object_store.h"
#include "client/copy/holes.h"
#include "storage/kafka/records.h"

namespace flotilla::copy {
namespace {

constexpr uint64_t kPieceReadBytes = uint64_t{8} << 20;
// Listings cost money and time, so they take at most a twentieth of the time.
constexpr Duration kStoreListingPauseMin = std::chrono::seconds(2);
constexpr int kStoreListingPauseFactor = 20;
constexpr Duration kStoreReadRetryAfter = std::chrono::seconds(1);

// The footer's decoder has verified the header.
Batch BatchOfEntry(const storage::Entry& entry) {
  const storage::BatchHeader header = *storage::DecodeBatchHeader(entry.payload.view());
  return {.base_offset = SignedOffset(entry.header.base_offset),
          .record_count = static_cast<int32_t>(entry.header.record_count),
          .append_timestamp_ms = header.append_timestamp_ms,
          .append_time = header.timestamp_type == storage::TimestampType::kAppendTime,
          .codec = static_cast<client::Codec>(header.codec),
          .uncompressed_bytes = header.uncompressed_bytes,
          .crc32c = header.crc32c,
          .content = storage::RecordsOf(entry.payload)};
}

// A Kafka batch becomes LZ4, as it does when a node serves it. The entry's checksum was verified.
Result<Batch> WithoutKafkaCodec(Batch batch) {
  if (batch.codec != client::Codec::kKafka) return batch;
  const flotilla::Result<Bytes> records = kafka_batch::ToRecordSet(batch.content.view(), batch.uncompressed_bytes);
  if (!records.ok()) return ErrorOfStore(records.status());
  return WithRecords(std::move(batch), *records, client::Codec::kLz4);
}

// The next committed records of a piece, from `offset` on, with one request. `footer` is that of its object. OBJECT_DAMAGED, STORE_FAILED.
Result<Chunk> ReadPiece(const tier::PartitionObjects& objects, const LogPiece& piece, const tier::Footer& footer, Offset offset,
                        uint64_t bytes_max) {
  const auto first = tier::FirstEndingAfter(footer.blocks, offset);
  auto end = first + 1;
  while (end != footer.blocks.end() && end->extent.first < piece.end && end->position + end->size - first->position <= bytes_max) ++end;
  flotilla::Result<std::vector<storage::Entry>> entries = objects.ReadBlocks(piece.object.id, {first, end});
  if (!entries.ok()) return ErrorOfStore(entries.status());
  tier::HideAborted(footer.aborted, *entries);
  Chunk chunk{.first_offset = SignedOffset(first->extent.first), .end_offset = SignedOffset((end - 1)->extent.end)};
  for (const storage::Entry& entry : *entries) {
    if (!entry.header.has_records()) continue;
    Result<Batch> batch = WithoutKafkaCodec(BatchOfEntry(entry));
    if (!batch.ok()) return batch.error();
    chunk.batches.push_back(*std::move(batch));
  }
  const int64_t end_offset = std::min(chunk.end_offset, SignedOffset(piece.end));
  return SliceChunk(std::move(chunk), SignedOffset(offset), end_offset);
}

// The first piece that ends after `offset`.
auto PieceAt(const StoredLog& log, Offset offset) {
  return std::ranges::partition_point(log.pieces, [offset](const LogPiece& one) { return one.end <= offset; });
}

// Why a listed object cannot be read. Retention deletes objects meanwhile, and first writes down how far.
Result<v1::CopyHoleKind> KindOfDamage(objects::Store& store, const StoredLog& log, const LogPiece& piece) {
  const auto listed = store.List(log.folder, objects::kAllObjects);
  if (!listed.ok()) return ErrorOfStore(listed.status());
  v1::CopyHoleKind kind = v1::COPY_HOLE_KIND_MISSING;
  for (const objects::ObjectInfo& info : *listed) {
    const std::string file = info.name.substr(log.folder.size());
    if (tier::ParseStartFileName(file).value_or(Offset{}) >= piece.end) return v1::COPY_HOLE_KIND_TRIMMED;
    if (file == tier::FileName(piece.object.id)) kind = v1::COPY_HOLE_KIND_DAMAGED;
  }
  return kind;
}

// A read replica must not copy a history that may be the abandoned one. It waits, as for a missing folder.
void WithholdAmbiguousPartitions(TierCatalog& catalog) {
  for (auto& [name, topic] : catalog.topics) {
    for (const int32_t partition : topic.with_two_histories) {
      StoredLog& log = topic.partitions[static_cast<size_t>(partition)];
      log = {.folder = log.folder};
      topic.missing_folders.push_back(UnknownLoss(partition));
    }
  }
}

}  // namespace

class TierSource::StoreReader final : public Reader {
 public:
  explicit StoreReader(const TierSource& source) : source_(source) {}

  void Open(CursorId cursor, const ReadFrom& from, int64_t offset) override {
    cursors_[cursor] = {.from = from, .offset = Offset{static_cast<uint64_t>(offset)}};
  }
  void Close(CursorId cursor) override { cursors_.erase(cursor); }

  std::vector<ReadEvent> Poll(size_t /*bytes_max*/, Duration timeout) override {
    auto at = cursors_.upper_bound(served_last_);
    for (size_t left = source_.clock_.Now() < retry_at_ ? 0 : cursors_.size(); left > 0; --left, ++at) {
      if (at == cursors_.end()) at = cursors_.begin();
      std::optional<ReadEvent> event = Read(at->second);
      if (!event) continue;
      served_last_ = event->cursor = at->first;
      event->retrying = event->error.code() == client::ErrorCode::kUnavailable;
      if (event->retrying) retry_at_ = source_.clock_.Now() + kStoreReadRetryAfter;
      if (!event->chunk && !event->retrying) cursors_.erase(at);
      return {*std::move(event)};
    }
    std::this_thread::sleep_for(timeout);
    return {};
  }

 private:
  struct Cursor {
    ReadFrom from;
    Offset offset;
    std::optional<tier::Footer> footer = {};
  };

  // Nothing: the cursor is at the end.
  std::optional<ReadEvent> Read(Cursor& cursor) const {
    const Result<std::shared_ptr<const StoredTopic>> topic = source_.Find(cursor.from.topic);
    if (!topic.ok()) return ReadEvent{.error = topic.error()};
    const auto number = static_cast<size_t>(cursor.from.partition);
    if (number >= (*topic)->partitions.size() || cursor.offset >= (*topic)->partitions[number].end) return std::nullopt;
    const StoredLog& log = (*topic)->partitions[number];
    ReadEvent event{.source_end_offset = SignedOffset(log.end)};
    const auto piece = PieceAt(log, cursor.offset);
    const auto hole_until = [&](v1::CopyHoleKind kind, Offset end) {
      event.hole = MakeHole(kind, cursor.from.partition, SignedOffset(cursor.offset), SignedOffset(end));
      return event;
    };
    if (cursor.offset < log.start) return hole_until(v1::COPY_HOLE_KIND_TRIMMED, log.start);
    if (piece == log.pieces.end() || piece->first > cursor.offset) {
      return hole_until(v1::COPY_HOLE_KIND_MISSING, piece == log.pieces.end() ? log.end : piece->first);
    }
    Result<Chunk> chunk = ReadChunk(cursor, log, *piece);
    if (chunk.error().code() == client::ErrorCode::kDataLoss) {
      const Result<v1::CopyHoleKind> kind = KindOfDamage(source_.store_, log, *piece);
      if (!kind.ok()) return ReadEvent{.error = kind.error()};
      const bool one_block = cursor.footer && *kind == v1::COPY_HOLE_KIND_DAMAGED;
      return hole_until(
          *kind, one_block ? std::min(piece->end, tier::FirstEndingAfter(cursor.footer->blocks, cursor.offset)->extent.end) : piece->end);
    }
    if (chunk.error().reason() == kObjectArchived && source_.on_archived_) {
      source_.on_archived_("topic " + cursor.from.topic.name + ", partition " + std::to_string(number) + ": offsets " +
                           std::to_string(cursor.offset.value()) + " to " + std::to_string(piece->end.value() - 1) +
                           " are not verified: " + std::string(chunk.error().message()));
      chunk = Chunk{.first_offset = SignedOffset(cursor.offset), .end_offset = SignedOffset(piece->end)};
    }
    if (!chunk.ok()) return ReadEvent{.error = chunk.error()};
    cursor.offset = Offset{static_cast<uint64_t>(chunk->end_offset)};
    event.chunk = *std::move(chunk);
    return event;
  }

  // After damage it reads one block, so that the others are not lost with it. The cursor has no footer if that is unreadable.
  Result<Chunk> ReadChunk(Cursor& cursor, const StoredLog& log, const LogPiece& piece) const {
    const tier::PartitionObjects objects(source_.store_, log.folder);
    if (!cursor.footer || cursor.footer->object != piece.object.id) {
      cursor.footer.reset();
      flotilla::Result<tier::Footer> footer = objects.ReadFooter(piece.object.id, piece.object.size_bytes);
      if (!footer.ok()) return ErrorOfStore(footer.status());
      cursor.footer = *std::move(footer);
    }
    Result<Chunk> chunk = ReadPiece(objects, piece, *cursor.footer, cursor.offset, kPieceReadBytes);
    return chunk.error().code() == client::ErrorCode::kDataLoss ? ReadPiece(objects, piece, *cursor.footer, cursor.offset, 0)
                                                                : std::move(chunk);
  }

  const TierSource& source_;
  std::map<CursorId, Cursor> cursors_;
  CursorId served_last_ = 0;
  MonotonicTime retry_at_ = MonotonicTime::min();
};

std::string TierSource::PlaceOf(const TopicKey& topic, const v1::CopyHole& hole) const {
  const Result<std::shared_ptr<const StoredTopic>> stored = Find(topic);
  if (!stored.ok() || !IsLoss(hole) || hole.partition() < 0 || hole.partition() >= std::ssize((*stored)->partitions)) return {};
  const StoredLog& log = (*stored)->partitions[static_cast<size_t>(hole.partition())];
  if (IsUnknownLoss(hole)) return log.folder;
  const Offset first{static_cast<uint64_t>(hole.first_offset())};
  const auto piece = PieceAt(log, first);
  return log.folder + (piece == log.pieces.end() || piece->first > first ? "" : tier::FileName(piece->object.id));
}

std::unique_ptr<Reader> TierSource::NewReader() { return std::make_unique<StoreReader>(*this); }

std::shared_ptr<const TierCatalog> TierSource::latest() const {
  const std::scoped_lock lock(mutex_);
  return catalog_;
}

Result<std::shared_ptr<const TierCatalog>> TierSource::Catalog() {
  const MonotonicTime began = clock_.Now();
  if (began < list_at_) return latest();
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(TierCatalog catalog, catalog_reader_.Read());
  if (!for_restore_) WithholdAmbiguousPartitions(catalog);
  const Duration pause = std::max<Duration>(kStoreListingPauseMin, kStoreListingPauseFactor * (clock_.Now() - began));
  list_at_ = for_restore_ ? MonotonicTime::max() : began + pause;
  const std::scoped_lock lock(mutex_);
  catalog_ = std::make_shared<const TierCatalog>(std::move(catalog));
  return catalog_;
}

Result<std::shared_ptr<const StoredTopic>> TierSource::Find(const TopicKey& topic) const {
  const std::shared_ptr<const TierCatalog> catalog = latest();
  if (catalog == nullptr || !catalog->topics.contains(topic.name) || catalog->topics.at(topic.name).id != topic.id) {
    return BackupError(client::ErrorCode::kNotFound, client::reasons::kTopicNotFound, "topic " + topic.name + " is no longer in the store");
  }
  return std::shared_ptr<const StoredTopic>(catalog, &catalog->topics.at(topic.name));
}

Result<std::string> TierSource::ClusterId() {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto catalog, Catalog());
  return catalog->cluster_id;
}

Result<std::vector<SourceTopic>> TierSource::ListTopics(const std::vector<std::string>& patterns) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto catalog, Catalog());
  std::vector<SourceTopic> topics;
  for (const std::string& name : catalog->Select(patterns)) {
    const StoredTopic& stored = catalog->topics.at(name);
    if (!for_restore_ && (stored.deleted || name != stored.description.name)) continue;
    SourceTopic topic{.key = {.name = name, .id = stored.id},
                      .partition_count = static_cast<int32_t>(stored.partitions.size()),
                      .replication_factor = static_cast<int32_t>(stored.description.replication_factor),
                      .config = stored.description.settings,
                      .holes = stored.holes};
    std::ranges::copy(stored.missing_folders, std::back_inserter(for_restore_ ? topic.holes : topic.pending_holes));
    topic.config.erase(kLeaderRacksConfig);
    topic.config["cleanup"] = "delete";  // whatever the destination's default
    if (for_restore_) topic.config["retention_ms"] = topic.config["retention_bytes"] = "-1";
    topics.push_back(std::move(topic));
  }
  return topics;
}

Result<std::vector<PartitionOffsets>> TierSource::ListOffsets(const SourceTopic& topic) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto stored, Find(topic.key));
  std::vector<PartitionOffsets> offsets;
  for (const StoredLog& log : stored->partitions) {
    const int64_t end = SignedOffset(log.end);
    offsets.push_back({.log_start_offset = SignedOffset(log.start), .last_stable_offset = end, .high_watermark = end});
  }
  return offsets;
}

Result<std::vector<int64_t>> TierSource::OffsetsAtTime(const SourceTopic& topic, int64_t timestamp_ms) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto stored, Find(topic.key));
  std::vector<int64_t> offsets;
  for (const StoredLog& log : stored->partitions) {
    Offset older_before = log.start;
    for (auto piece = log.pieces.begin(); piece != log.pieces.end() && piece->first == older_before; ++piece) {
      const auto footer = tier::PartitionObjects(store_, log.folder).ReadFooter(piece->object.id, piece->object.size_bytes);
      if (footer.status().reason() == Reason::kObjectDamaged) break;  // the reader reports it
      if (!footer.ok()) return ErrorOfStore(footer.status());
      for (auto block = tier::FirstEndingAfter(footer->blocks, older_before);
           block != footer->blocks.end() && block->extent.max_timestamp_ms < timestamp_ms; ++block) {
        older_before = std::min(block->extent.end, piece->end);
      }
    }
    offsets.push_back(SignedOffset(older_before));
  }
  return offsets;
}

Result<std::vector<int64_t>> TierSource::ReadSince(const SourceTopic& topic) {
  return std::vector<int64_t>(static_cast<size_t>(topic.partition_count));
}

Result<AccessExport> TierSource::ExportAccess(const std::string& /*known_fingerprint*/) {
  return BackupError(client::ErrorCode::kUnimplemented, "UNSUPPORTED", "an object store has no users");
}

}  // namespace flotilla::copy
