#include "server/partition/tier_jobs.h"

#include <algorithm>
#include <utility>

#include "server/partition/batch.h"

namespace flotilla::partition {
namespace {

constexpr size_t kUploadReadBytes = 4 * limits::kMiB;
// Footers that one job reads back, so that a long backlog is evicted in steps.
constexpr size_t kEvictedObjectsMax = 64;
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

Result<tier::ManifestChange> RewindBefore(const EvictionJob& job, const tier::Extent& lost) {
  tier::ManifestChange change{.expected_end = job.manifest.uploaded_end().offset,
                              .from = Offset{},
                              .references = {},
                              .end = {.offset = lost.first, .bytes_before = lost.bytes_before}};
  FLOTILLA_ASSIGN_OR_RETURN(const std::vector<tier::References> path, job.objects.PathTo(job.manifest.references(), lost.end - 1));
  for (const tier::References& level : path) {
    change.references.insert(change.references.end(), level.begin(), tier::FirstEndingAfter(level, lost.first));
  }
  return change;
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
  const auto verify = [&](const tier::Reference& object) -> Result<bool> {
    if (!rule.Evicts(object.extent)) return outcome.kept = object.extent, false;
    const Status read = objects.ReadFooter(object).status();
    if (read.reason() == Reason::kObjectDamaged && verified == 0) {
      FLOTILLA_ASSIGN_OR_RETURN(outcome.rewind, RewindBefore(*this, object.extent));
      return false;
    }
    FLOTILLA_RETURN_IF_ERROR(read);
    outcome.verified_end = {.offset = object.extent.end, .bytes_before = object.extent.bytes_end()};
    return ++verified < kEvictedObjectsMax;
  };
  const Result<bool> walked =
      objects.Walk(manifest.references(), [this](const tier::Extent& extent) { return extent.end > local_start; }, verify);
  if (!walked.ok() && verified == 0) return walked.status();
  return outcome;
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
