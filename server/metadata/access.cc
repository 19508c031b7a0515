#include "server/metadata/access.h"

#include <memory>
#include <string>
#include <utility>

#include "server/feature_levels.h"
#include "server/metadata/replay.h"
#include "server/metadata/request_memory.h"

namespace flotilla::metadata {

Result<Decision> DecideAccessChange(const ChangeAccess& request, const Image& image, const Context& context) {
  return DecideOnce({request.tag, request.fingerprint}, image, context, [&]() -> Result<Decision> {
    if (image.feature_level() < feature::kAccessControl.level) {
      return Refuse(Refusal::kUnsupported, "users, grants and quotas need feature level " + std::to_string(feature::kAccessControl.level) +
                                               ", and the cluster is at " + std::to_string(image.feature_level()) +
                                               "; when all nodes run the new version, raise it with: flotilla cluster upgrade")
          .With("feature_level", image.feature_level())
          .With("needed", feature::kAccessControl.level);
    }
    FLOTILLA_ASSIGN_OR_RETURN(std::vector<Record> records, request.decide(image, context));
    return Decision{.records = std::move(records), .outcome = {}};
  });
}

Record RecordOf(record::Subject subject) {
  Record out;
  *out.mutable_subject_changed() = std::move(subject);
  return out;
}

Record RecordOf(record::AccessSettings settings) {
  Record out;
  *out.mutable_access_settings_changed() = std::move(settings);
  return out;
}

Status ImageBuilder::Add(const record::Subject& record) {
  if (record.name().empty()) return Status(Reason::kReplicaFaulted, "a subject has no name");
  image_.subjects = image_.subjects.With(record.name(), std::make_shared<const record::Subject>(record));
  return {};
}

Status ImageBuilder::Add(const record::SubjectRemoved& record) {
  if (!image_.subjects.Contains(record.name())) return Status(Reason::kReplicaFaulted, "there is no subject " + Quoted(record.name()));
  image_.subjects = image_.subjects.Without(record.name());
  return {};
}

Status ImageBuilder::Add(const record::AccessSettings& record) {
  image_.access = std::make_shared<const record::AccessSettings>(record);
  return {};
}

}  // namespace flotilla::metadata
