#include "server/partition/clean_entries.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "server/partition/key_mode.h"

namespace flotilla::partition {
namespace {

// Fills one entry after the other.
class KeptEntries {
 public:
  KeptEntries(const KeptHeader& first, size_t entry_bytes) : entry_bytes_(entry_bytes), header_(first) {}

  void Forget(const Gathered::Record& deletion) {
    ++header_.forgotten;
    header_.forgotten_end = deletion.offset + 1;
    header_.forgotten_since_ms = std::max(header_.forgotten_since_ms, deletion.deleted_since_ms);
  }

  Status Keep(const Gathered::Record& kept) {
    // A large record may need all of an entry.
    const bool full = std::max(writer_.bytes(), kept.record.framed.size()) >= entry_bytes_;
    if (full && writer_.bytes() != 0) FLOTILLA_RETURN_IF_ERROR(EndEntry(kept.offset));
    writer_.Add(kept.record, kept.origin, kept.offset, kept.deleted_since_ms);
    last_ = kept.offset;
    return {};
  }

  Result<std::vector<Bytes>> Finish(Offset to) && {
    FLOTILLA_RETURN_IF_ERROR(EndEntry(to));
    return std::move(payloads_);
  }

 private:
  Status EndEntry(Offset to) {
    KeptHeader header = header_;
    header.to = to;
    // Such a record came compressed, before the topic kept keys.
    if (kKeptHeaderBytes + writer_.bytes() > limits::kEntryPayloadBytesMax) header.codec = Codec::kZstd;
    payloads_.push_back(std::exchange(writer_, {}).Finish(header));
    header_.from = to;
    header_.forgotten = 0;
    if (payloads_.back().size() <= limits::kEntryPayloadBytesMax) return {};
    return Status(Reason::kLimitExceeded,
                  "the record at offset " + std::to_string(last_.value()) +
                      " takes more than 8 MiB even when the broker compresses it; write its key again, or trim it away");
  }

  const size_t entry_bytes_;
  KeptHeader header_;
  KeptWriter writer_;
  Offset last_;
  std::vector<Bytes> payloads_;
};

}  // namespace

Result<std::vector<Bytes>> MakeKeptEntries(const Gathered& gathered, const PartitionConfig& config, const KeepRule& rule) {
  KeptHeader first;
  first.pass = rule.segment;
  first.from = gathered.from;
  first.forgotten = gathered.trimmed ? 1 : 0;
  first.rows_stay = config.rows_stay;
  first.codec = config.compression;
  KeptEntries entries(first, rule.entry_bytes);
  for (const Gathered::Record& record : gathered.records) {
    const bool was_clean = record.record.deletes() && record.deleted_since_ms != kDeletedNow;
    if (was_clean && rule.now_ms - record.deleted_since_ms >= config.tombstone_retention_ms) {
      entries.Forget(record);
    } else {
      FLOTILLA_RETURN_IF_ERROR(entries.Keep(record));
    }
  }
  return std::move(entries).Finish(gathered.to.next);
}

Bytes MakeKeyList(const Gathered& gathered, int64_t now_ms) {
  std::map<std::string_view, KeyPlace> last;
  for (const Gathered::Record& each : gathered.records) {
    if (each.record.indexable()) last[*each.record.key] = {.index = each.index, .offset = each.offset, .deleted = each.record.deletes()};
  }
  return EncodeFoundKeys({.from = gathered.from, .to = gathered.to.next, .time_ms = now_ms, .keys = {last.begin(), last.end()}});
}

}  // namespace flotilla::partition
