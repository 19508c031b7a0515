// Which objects hold a partition's records, and where its local log starts. It is replicated: only entries change it. Pure.
//
// It stays small by folding. A full group of references is listed in the footer of its last object, and replaced by one reference.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "storage/tier/format.h"

namespace flotilla::tier {

// An offset between two objects, and the payload bytes that were uploaded before it.
struct Boundary {
  Offset offset;
  uint64_t bytes_before = 0;
  bool operator==(const Boundary&) const = default;
};

// Replaces the end of the list: after an upload, or to forget objects that the store has lost while their records are still local.
struct ManifestChange {
  Offset expected_end;  // the change is ignored unless this is the uploaded end
  Offset from;          // the references that start at or after this offset are removed
  References references;
  Boundary end;
};

class Manifest {
 public:
  // Consecutive. They cover the records from the log start offset to the uploaded end.
  const References& references() const { return references_; }
  const Boundary& uploaded_end() const { return uploaded_end_; }
  // Earlier records are read from the store. Never above the uploaded end.
  const Boundary& local_start() const { return local_start_; }
  // Whether the partition has uploaded anything.
  bool used() const { return uploaded_end_.offset != Offset{}; }

  // The groups that the next object completes, by level, if `group_size` references make a group.
  std::vector<References> GroupsToFold(size_t group_size) const;
  ManifestChange ChangeForUpload(const Reference& uploaded) const;
  // The payload bytes from `log_start` to the uploaded end, approximately.
  uint64_t BytesFrom(Offset log_start) const;

  // --- entries, as they are applied. Each may be applied twice.
  void Apply(const ManifestChange& change);
  void Evict(const Boundary& local_start);
  void Trim(Offset log_start);

  void EncodeTo(std::string* out) const;
  static Result<Manifest> Decode(ByteReader* in);
  bool operator==(const Manifest&) const = default;

 private:
  References references_;
  Boundary uploaded_end_;
  Boundary local_start_;
};

// The payloads of control entries. Decoders return CORRUPT_MESSAGE.
bool IsManifestChange(std::string_view payload);
Bytes EncodeManifestChange(const ManifestChange& change);
Result<ManifestChange> DecodeManifestChange(std::string_view payload);
bool IsEviction(std::string_view payload);
Bytes EncodeEviction(const Boundary& local_start);
Result<Boundary> DecodeEviction(std::string_view payload);

}  // namespace flotilla::tier
