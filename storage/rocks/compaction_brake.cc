#include "storage/rocks/compaction_brake.h"

#include <glog/logging.h>

namespace flotilla::storage {

CompactionBrake::CompactionBrake(Engine& engine, uint64_t reserve_bytes) : engine_(engine), reserve_bytes_(reserve_bytes) {
  for (Family family = 0; family < engine.pins().size(); ++family) {
    if (engine.db().GetOptions(engine.family(family)).disable_auto_compactions) held_.insert(family);
  }
}

void CompactionBrake::Look() {
  const uint64_t free_bytes = engine_.FreeBytes();
  for (Family family = 0; family < engine_.pins().size(); ++family) {
    const bool hold = IsScarce(free_bytes, reserve_bytes_) && engine_.TableBytes(family) > free_bytes / 2;
    if (hold == held_.contains(family)) continue;
    const rocksdb::Status status = engine_.db().SetOptions(engine_.family(family), {{"disable_auto_compactions", hold ? "true" : "false"}});
    LOG(INFO) << "compactions " << (hold ? "held" : "released") << " family=" << engine_.family(family)->GetName()
              << " free_bytes=" << free_bytes << " status=" << status.ToString();
    if (hold) {
      held_.insert(family);
    } else if (status.ok()) {
      held_.erase(family);
    }
  }
}

}  // namespace flotilla::storage
