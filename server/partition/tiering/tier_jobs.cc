#include "server/partition/tiering/tier_jobs.h"

#include <algorithm>
#include <utility>

#include "server/partition/batch.h"

namespace flotilla::partition {
namespace {

constexpr size_t kUploadReadBytes = 4 * limits::kMiB;
// One job stops verifying at either limit, so that a long backlog is evicted in steps, each soon after its verification.
constexpr size_t kEvictedObjectsMax = 64;
constexpr uint64_t kEvictedBytesMax = 64 * limits::kMiB;
// For each level of the manifest.
constexpr size_t kSurveySamples = 16;

// Returns whether it has reached the end of the job's range.
Result<bool> AddToObject(const UploadJob& job, tier::ObjectBuilder* builder) {
  FLOTILLA_ASSIGN_OR_RETURN(const storage::EntryHeader first, job.log->FindOffset(job.group, job.from));
  for (LogIndex at = first.index; at < job.last;) {
    FLOTILLA_ASSIGN_OR_RETURN(const std::vector<storage::Entry> entries,
                              job.log->Read(job.group, at, job.last, {.bytes = kUploadReadBytes}));
    if (builder->size() >= limits::kMiB) builder->Reserve(job.object_bytes + 2 * job.block_bytes);
    for (const storage::Entry& entry : entries) {
      at = entry.index() + 1;
      if (entry.header.base_offset >= job.end) return true;
      if (entry.header.record_count == 0) continue;
      if (builder->size() >= job.object_bytes) return false;
      // A damaged entry would make the object unreadable, and be evicted all the same.
      if (const Status sound = storage::VerifyEntry(entry); !sound.ok()) return Status(Reason::kDataLoss, std::string(sound.message()));
      if (!entry.header.has_records()) {
        builder->AddGap(entry);
        continue;
      }
      FLOTILLA_ASSIGN_OR_RETURN(const BatchHeader header, DecodeBatchHeader(entry.payload.view()));
      builder->AddBatch(entry, header.append_timestamp_ms, job.aborted.Contains(header.transaction, entry.header.base_offset));
    }
  }
  return true;
}

// Rewinds to the object at the local start, or to its group if the footer that lists the group is damaged.
Result<EvictionJob::Outcome> RewindManifest(const EvictionJob& job, const Status& damage) {
  tier::ManifestChange change{.expected_end = job.manifest.uploaded_end().offset, .from = Offset{}, .references = {}, .end = {}};
  tier::Extent lost;
  for (tier::References level = job.manifest.references();;) {
    const auto next = tier::FirstEndingAfter(level, job.local_start);
    if (next == level.cend()) return damage;
    change.references.insert(change.references.end(), level.cbegin(), next);
    lost = next->extent;
    if (next->level == 0) break;
    const Result<tier::Footer> footer = job.objects.ReadFooter(*next);
    if (footer.status().reason() == Reason::kObjectDamaged) break;
    FLOTILLA_RETURN_IF_ERROR(footer.status());
    level = footer->groups[next->level - 1];
  }
  const tier::Boundary& evicted_end = job.manifest.local_start();
  const bool partly_evicted = lost.first < evicted_end.offset;
  // Evicted records cannot be uploaded again. That matters until the log start offset has passed them.
  if (partly_evicted && job.local_start == evicted_end.offset) return damage;
  change.end = partly_evicted ? evicted_end : tier::Boundary{.offset = lost.first, .bytes_before = lost.bytes_before};
  return EvictionJob::Outcome{.kept = lost, .rewind = EvictionJob::Rewind{.damage = damage, .change = std::move(change)}};
}

template <typename Items>
void AddSurveySamples(const Items& items, const SurveyJob& job, std::vector<tier::Extent>* samples) {
  const auto first = tier::FirstEndingAfter(items, job.first);
  const auto count = static_cast<size_t>(tier::FirstEndingAfter(items, job.end) - first);
  for (size_t i = 0; i < count; i += count / kSurveySamples + 1) samples->push_back(first[static_cast<std::ptrdiff_t>(i)].extent);
}

}  // namespace

Result<UploadJob::Outcome> UploadJob::operator()() const {
  tier::ObjectBuilder builder(bytes_before, block_bytes);
  FLOTILLA_ASSIGN_OR_RETURN(const bool reached_end, AddToObject(*this, &builder));
  if (builder.size() == 0) return Outcome{.reached_end = true};
  const tier::BuiltObject object = std::move(builder).Finish(footer);
  FLOTILLA_RETURN_IF_ERROR(objects.Upload(object));
  return Outcome{.reference = object.reference, .size_bytes = object.content.size(), .reached_end = reached_end};
}

Result<EvictionJob::Outcome> EvictionJob::operator()() const {
  Outcome outcome;
  size_t verified = 0;
  uint64_t verified_bytes = 0;
  const auto verify = [&](const tier::Reference& object) -> Result<bool> {
    if (!rule.Evicts(object.extent)) return outcome.kept = object.extent, false;
    const Offset next = outcome.verified_end ? outcome.verified_end->offset : local_start;
    if (object.extent.first > next)
      return Status(Reason::kDataLoss, "the manifest has no object with offset " + std::to_string(next.value()));
    FLOTILLA_RETURN_IF_ERROR(objects.Verify(object));
    outcome.verified_end = {.offset = object.extent.end, .bytes_before = object.extent.bytes_end()};
    verified_bytes += object.footer_position;
    return ++verified < kEvictedObjectsMax && verified_bytes < kEvictedBytesMax;
  };
  const Result<bool> walked =
      objects.Walk(manifest.references(), [this](const tier::Extent& extent) { return extent.end > local_start; }, verify);
  if (walked.ok() || verified != 0) return outcome;
  if (walked.status().reason() == Reason::kObjectDamaged) return RewindManifest(*this, walked.status());
  return walked.status();
}

Result<SurveyJob::Outcome> SurveyJob::operator()() const {
  FLOTILLA_ASSIGN_OR_RETURN(const std::vector<tier::References> path, objects.PathTo(references, first));
  FLOTILLA_ASSIGN_OR_RETURN(const tier::Footer footer, objects.ReadFooter(*tier::FirstEndingAfter(path.back(), first)));
  Outcome outcome{.first_block = tier::FirstEndingAfter(footer.blocks, first)->extent, .samples = {}};
  AddSurveySamples(footer.blocks, *this, &outcome.samples);
  for (auto level = path.rbegin(); level != path.rend(); ++level) AddSurveySamples(*level, *this, &outcome.samples);
  return outcome;
}

}  // namespace flotilla::partition
