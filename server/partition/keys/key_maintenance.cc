#include "server/partition/keys/key_maintenance.h"

#include <algorithm>
#include <utility>

namespace flotilla::partition {
namespace {

constexpr raft::Tick kConfirmTicks = 4;  // 0.2 s: row writes are batched
constexpr size_t kPageBytes = 128 * limits::kKiB;

}  // namespace

struct KeyMaintenance::Done {
  KeyMaintenance* maintenance;
  std::weak_ptr<bool> alive;
  bool rows;
  Found found;

  void operator()() const {
    if (!alive.expired()) maintenance->OnFound(rows, found);
  }
};

struct KeyMaintenance::Job {
  KeyMaintenance* maintenance;  // not dereferenced on the reader thread
  std::weak_ptr<bool> alive;
  bool rows;
  KeyBounds bounds;
  std::string after;
  GroupId group;
  const storage::LogReader* log;
  raft::Executor* executor;

  void operator()() const {
    Found found;
    if (rows) {
      found = ScanRows(*log, group, bounds, after);
    } else if (const Result<std::optional<Bytes>> mark = log->GetState(group, KeyIndex::kMarkRow); mark.ok() && mark->has_value()) {
      found.mark = std::string((*mark)->view());
    }
    executor->Post(Done{.maintenance = maintenance, .alive = alive, .rows = rows, .found = std::move(found)});
  }
};

KeyMaintenance::Found KeyMaintenance::ScanRows(const storage::LogReader& log, GroupId group, const KeyBounds& bounds,
                                               const std::string& after) {
  Found found;
  const Result<std::vector<storage::LogReader::StateRow>> rows = log.ScanState(group, kKeyRows, after, kPageBytes);
  if (!rows.ok()) return found;
  for (const storage::LogReader::StateRow& row : *rows) {
    const Result<KeyPosition> position = DecodeKeyPosition(row.value.view());
    if (position.ok() && bounds.IsObsolete(*position)) found.dead.push_back(row.key.substr(kKeyRows.size()));
  }
  if (!rows->empty()) found.after = rows->back().key;
  return found;
}

void KeyMaintenance::OnTick() {
  if (asking_ || context_.machine.key_mode().off()) return;
  KeyIndex& keys = context_.machine.keys();
  if (keys.unconfirmed() && confirm_at_ <= context_.now) {
    confirm_at_ = context_.now + kConfirmTicks;
    return Ask(false);
  }
  const CompactedSegments& compacted = context_.machine.compaction().compacted();
  const bool caught_up = context_.machine.key_mode().on() && !keys.is_void() && !keys.drops();
  if (!caught_up) return;
  if (compacted.settled() && compacted.revision() != swept_for_) {
    swept_for_ = compacted.revision();
    const bool forgot =
        std::any_of(compacted.all().begin(), compacted.all().end(), [](const Segment& segment) { return segment.forgotten != 0; });
    if (forgot) after_ = "";
  }
  if (after_) Ask(true);
}

bool KeyMaintenance::idle() const {
  if (asking_) return false;
  if (context_.machine.key_mode().off()) return true;
  const KeyIndex& keys = context_.machine.keys();
  return !keys.unconfirmed() && (!after_ || keys.drops());
}

void KeyMaintenance::Ask(bool rows) {
  asking_ = true;
  if (rows) pin_ = context_.machine.keys().BeginRead();
  const Surroundings& around = context_.around;
  around.readers.Post(Job{.maintenance = this,
                          .alive = alive_,
                          .rows = rows,
                          .bounds = context_.machine.key_bounds(),
                          .after = after_.value_or(""),
                          .group = around.group,
                          .log = &around.log,
                          .executor = &around.executor});
}

void KeyMaintenance::OnFound(bool rows, const Found& found) {
  asking_ = false;
  KeyIndex& keys = context_.machine.keys();
  if (!rows) return keys.Confirm(found.mark);
  // A key that was written during the scan is still in memory, and keeps its row.
  for (const std::string& key : found.dead) {
    if (keys.Find(key) == nullptr) keys.Drop(key);
  }
  keys.EndRead(*std::exchange(pin_, std::nullopt));
  after_ = found.after;
}

}  // namespace flotilla::partition
