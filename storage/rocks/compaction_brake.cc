#include "storage/rocks/compaction_brake.h"

#include <glog/logging.h>

#include "storage/rocks/table_usage.h"

namespace flotilla::storage {

CompactionBrake::CompactionBrake(Engine& engine) : engine_(engine) {
  for (Family family = 0; family < engine.pins().size(); ++family) {
    if (engine.db().GetOptions(engine.family(family)).disable_auto_compactions) held_.insert(family);
  }
}

void CompactionBrake::Update() {
  const uint64_t free_bytes = engine_.FreeBytes();
  const uint64_t budget = CompactionBudget(free_bytes);
  for (Family family = 0; family < engine_.pins().size(); ++family) {
    // The next flush may start a compaction, and is part of it.
    const uint64_t unflushed = engine_.UnflushedBytes(family);
    const bool hold =
        engine_.TableBytes(family) + unflushed > budget && LargestCompactionBytes(engine_.Tables(family)) + unflushed > budget;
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
