#include "storage/tier/manifest.h"

#include <algorithm>
#include <utility>

namespace flotilla::tier {
namespace {

// Beside the tags of the partition's other control entries.
constexpr char kManifestChangeTag = 6;
constexpr char kEvictionTag = 7;

void AppendBoundary(const Boundary& boundary, std::string* out) {
  AppendLittle<uint64_t>(boundary.offset.value(), out);
  AppendLittle<uint64_t>(boundary.bytes_before, out);
}

Boundary TakeBoundary(ByteReader* in) { return {.offset = Offset{in->Little<uint64_t>()}, .bytes_before = in->Little<uint64_t>()}; }

Status UnknownFormat(const std::string& what) { return Status(Reason::kCorruptMessage, what + " has an unknown format"); }

}  // namespace

std::vector<References> Manifest::GroupsToFold(size_t group_size) const {
  std::vector<References> groups;
  for (auto end = references_.end();;) {
    auto first = end;
    while (first != references_.begin() && std::prev(first)->level == groups.size()) --first;
    if (first == end || static_cast<size_t>(end - first) + 1 < group_size) return groups;
    groups.emplace_back(first, end);
    end = first;
  }
}

ManifestChange Manifest::ChangeForUpload(const Reference& uploaded) const {
  return {.expected_end = uploaded_end_.offset,
          .from = uploaded.extent.first,
          .references = {uploaded},
          .end = {.offset = uploaded.extent.end, .bytes_before = uploaded.extent.bytes_end()}};
}

uint64_t Manifest::BytesFrom(Offset log_start) const {
  if (references_.empty()) return 0;
  const Extent& first = references_.front().extent;
  const double kept =
      static_cast<double>(first.end - std::clamp(log_start, first.first, first.end)) / static_cast<double>(first.end - first.first);
  return uploaded_end_.bytes_before - first.bytes_end() + static_cast<uint64_t>(kept * static_cast<double>(first.bytes));
}

void Manifest::Apply(const ManifestChange& change) {
  if (change.expected_end != uploaded_end_.offset || change.end.offset < local_start_.offset) return;
  std::erase_if(references_, [&change](const Reference& reference) { return reference.extent.first >= change.from; });
  references_.insert(references_.end(), change.references.begin(), change.references.end());
  uploaded_end_ = change.end;
}

void Manifest::Evict(const Boundary& local_start) {
  if (local_start.offset > local_start_.offset && local_start.offset <= uploaded_end_.offset) local_start_ = local_start;
}

void Manifest::Trim(Offset log_start) { references_.erase(references_.cbegin(), FirstEndingAfter(references_, log_start)); }

void Manifest::EncodeTo(std::string* out) const {
  AppendBoundary(local_start_, out);
  AppendBoundary(uploaded_end_, out);
  AppendReferences(references_, out);
}

Result<Manifest> Manifest::Decode(ByteReader* in) {
  Manifest manifest;
  manifest.local_start_ = TakeBoundary(in);
  manifest.uploaded_end_ = TakeBoundary(in);
  FLOTILLA_ASSIGN_OR_RETURN(manifest.references_, TakeReferences(in));
  if (!manifest.used() || manifest.local_start_.offset > manifest.uploaded_end_.offset) return UnknownFormat("the manifest");
  return manifest;
}

bool IsManifestChange(std::string_view payload) { return payload.starts_with(kManifestChangeTag); }

Bytes EncodeManifestChange(const ManifestChange& change) {
  std::string out(1, kManifestChangeTag);
  AppendLittle<uint64_t>(change.expected_end.value(), &out);
  AppendLittle<uint64_t>(change.from.value(), &out);
  AppendBoundary(change.end, &out);
  AppendReferences(change.references, &out);
  return Bytes(std::move(out));
}

Result<ManifestChange> DecodeManifestChange(std::string_view payload) {
  ByteReader in(payload.substr(1));
  ManifestChange change{
      .expected_end = Offset{in.Little<uint64_t>()}, .from = Offset{in.Little<uint64_t>()}, .references = {}, .end = TakeBoundary(&in)};
  FLOTILLA_ASSIGN_OR_RETURN(change.references, TakeReferences(&in));
  if (!in.AtEnd()) return UnknownFormat("a change of the manifest");
  return change;
}

bool IsEviction(std::string_view payload) { return payload.starts_with(kEvictionTag); }

Bytes EncodeEviction(const Boundary& local_start) {
  std::string out(1, kEvictionTag);
  AppendBoundary(local_start, &out);
  return Bytes(std::move(out));
}

Result<Boundary> DecodeEviction(std::string_view payload) {
  ByteReader in(payload.substr(1));
  const Boundary local_start = TakeBoundary(&in);
  if (!in.ok() || !in.AtEnd()) return UnknownFormat("an eviction");
  return local_start;
}

}  // namespace flotilla::tier
