#include "server/broker/queues/record_loader.h"

#include <glog/logging.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <utility>

#include "server/broker/limits.h"

namespace flotilla::broker {
namespace {

constexpr size_t kRecordCacheBytes = 64 * limits::kMiB;
// Up to this size, indexing takes less time than the two thread switches of a worker.
constexpr size_t kInlineIndexBytesMax = 32 * limits::kKiB;
// On top of the wait. A load fails after this if the partition has no leader.
constexpr Duration kRecordLoadTimeout = std::chrono::seconds(3);

}  // namespace

RecordLoader::RecordLoader(const MemberContext& member, raft::Executor& workers)
    : member_(member), workers_(workers), cache_(member.time, kRecordCacheBytes) {}

uint64_t RecordLoader::Load(const Request& request, Done done) {
  const uint64_t ticket = next_ticket_++;
  Fetch(ticket, pending_.emplace(ticket, Pending{.request = request, .done = std::move(done)}).first->second,
        request.wait != Duration::zero());
  return ticket;
}

void RecordLoader::Fetch(uint64_t ticket, Pending& load, bool waits) {
  const Request& request = load.request;
  const Duration timeout = request.wait + kRecordLoadTimeout;
  load.waits = waits;
  load.read = member_.reads.Fetch({.partition = {.topic = request.log.topic, .partition = request.log.partition},
                                   .start = request.offset,
                                   .min_bytes = waits ? size_t{1} : size_t{0},
                                   .max_bytes = request.bytes_max,
                                   .max_wait = request.wait,
                                   .deadline = member_.time.In(timeout)},
                                  {.principal = "", .address = "", .deadline = member_.time.clock().Now() + timeout}, ticket, *this);
}

void RecordLoader::Cancel(uint64_t ticket) {
  const auto found = pending_.find(ticket);
  if (found == pending_.end()) return;
  if (found->second.read != 0) member_.reads.Cancel(found->second.read);
  pending_.erase(found);
}

void RecordLoader::OnRead(uint64_t token, ReadAnswer answer) {
  Pending& load = pending_.at(token);
  load.read = 0;
  load.log_start = answer.result.log_start_offset;
  load.last_stable_offset = answer.result.last_stable_offset();
  load.high_watermark = answer.result.high_watermark;
  if (!answer.status.ok()) return Finish(token, answer.status);
  // The records are in the object store, and their download has only begun.
  const bool downloads = answer.result.next_offset <= load.request.offset && load.request.offset < load.last_stable_offset;
  if (downloads && !load.waits) return Fetch(token, load, true);
  const SourceLog& log = load.request.log;
  // A job's key is hashed with the name of its topic, which a deleted topic does not have.
  if (const Result<GroupId> group = GroupOf(member_.image(), {.topic = log.topic, .partition = log.partition}); !group.ok()) {
    return Finish(token, group.status());
  }
  const bool point_unknown = answer.result.compaction_point == Offset{} && answer.result.compaction_revision != LogIndex{};
  Index(token,
        {.topic = member_.image().FindTopic(log.topic)->name,
         .first = load.request.offset,
         .end = std::max(answer.result.next_offset, load.request.offset),
         .dead_letters = log.dead_letters,
         .compaction_point = point_unknown ? answer.result.high_watermark : answer.result.compaction_point},
        std::move(answer.result.batches));
}

void RecordLoader::Index(uint64_t ticket, RecordRange range, std::vector<partition::FetchedBatch> batches) {
  if (!range.dead_letters && UncompressedBytes(batches) <= kInlineIndexBytesMax) {
    return Finish(ticket, IndexBatches(std::move(range), std::move(batches)));
  }
  workers_.Post([this, ticket, empty = std::move(range), fetched = std::move(batches)]() mutable {
    member_.executor.Post(
        [this, ticket, indexed = IndexBatches(std::move(empty), std::move(fetched))]() mutable { Finish(ticket, std::move(indexed)); });
  });
}

void RecordLoader::Finish(uint64_t ticket, Result<RecordRange> range) {
  const auto found = pending_.find(ticket);
  if (found == pending_.end()) return;
  const Pending load = std::move(pending_.extract(found).mapped());
  if (!range.ok()) {
    LOG_IF(ERROR, range.status().reason() == Reason::kDataLoss)
        << "event=queue_records_unreadable topic_id=" << load.request.log.topic.ToString() << " partition=" << load.request.log.partition
        << " offset=" << load.request.offset << " reason=\"" << range.status() << '"';
    return load.done({.status = range.status(), .log_start = load.log_start, .next = load.request.offset});
  }
  const Offset next = range->end;
  const size_t memory_bytes = range->memory_bytes;
  if (range->first < next) cache_.Insert(load.request.log, std::make_shared<const RecordRange>(*std::move(range)));
  load.done({.status = {},
             .log_start = load.log_start,
             .next = next,
             .at_end = next >= load.last_stable_offset,
             .has_open_transaction = load.last_stable_offset < load.high_watermark,
             .memory_bytes = memory_bytes});
}

// --- Single records

std::optional<JobRecord> RecordLoader::CachedRecord(const SourceLog& log, Offset offset) {
  const RecordCache::Range range = cache_.Find(log, offset);
  const std::optional<size_t> index = range == nullptr ? std::nullopt : range->IndexOf(offset);
  if (!index) return std::nullopt;
  const IndexedRecord& record = range->records[*index];
  const RecordOrigin* origin = range->dead_letters ? &range->origins[*index] : nullptr;
  return JobRecord{.record = Bytes(range, record.bytes),
                   .topic = origin != nullptr ? origin->topic : range->topic,
                   .partition = origin != nullptr ? origin->partition : log.partition,
                   .offset = origin != nullptr ? origin->offset : offset,
                   .append_timestamp_ms = record.append_timestamp_ms};
}

void RecordLoader::LoadRecord(const SourceLog& log, Offset offset, QueueDelivery::RecordDone done) {
  if (cache_.Find(log, offset) != nullptr) {
    return member_.executor.Post([then = std::move(done), record = CachedRecord(log, offset)] { then(record); });
  }
  Load({.log = log, .offset = offset, .bytes_max = limits::kFetchBytesDefault},
       std::bind_front(&RecordLoader::OnRecordLoaded, this, log, offset, std::move(done)));
}

void RecordLoader::OnRecordLoaded(const SourceLog& log, Offset offset, const QueueDelivery::RecordDone& done, const Loaded& loaded) {
  if (offset < loaded.log_start) return done(std::optional<JobRecord>());
  if (!loaded.status.ok()) return done(loaded.status);
  if (loaded.next <= offset) return done(Status(Reason::kNoLeader, "the partition's leader has not reached the job's offset yet"));
  done(CachedRecord(log, offset));
}

}  // namespace flotilla::broker
