// Serialization of the types in compaction_state.h. Grammar: README.md.
#include <utility>

#include "server/partition/compaction/compaction_state.h"
#include "storage/base/coding.h"

namespace flotilla::partition {
namespace {

constexpr uint8_t kStepVersion = 1;

// Flags for the parts that follow the fixed fields of a CompactionState. Older versions know only the first two, with which each compaction
// is a single segment.
constexpr uint8_t kHasLast = 1;
constexpr uint8_t kHasRunning = 2;
constexpr uint8_t kHasList = 4;
constexpr uint8_t kHasOpen = 8;
constexpr uint8_t kIsPartial = 16;

Status Unknown(const std::string& what) { return Status(Reason::kCorruptMessage, "compaction state: " + what + "; the format is unknown"); }

// A segment without `from` and `front`, and the end offset of its compaction.
struct Written {
  Segment segment;
  Offset line;
};

void PutSegment(const Segment& segment, Offset line, std::string* out) {
  AppendLittle<uint64_t>(segment.begin.value(), out);
  AppendLittle<uint64_t>(line.value(), out);
  AppendLittle<uint64_t>(segment.end.value(), out);
  AppendLittle<uint64_t>(segment.bytes, out);
  AppendLittle<uint64_t>(segment.forgotten, out);
  AppendLittle<int64_t>(segment.oldest_tombstone_ms, out);
  AppendLittle<int64_t>(segment.max_timestamp_ms, out);
  AppendLittle<uint64_t>(segment.forgotten_end.value(), out);
  AppendLittle<int64_t>(segment.forgotten_since_ms, out);
  AppendLittle<int64_t>(segment.ended_ms, out);
  AppendLittle<uint32_t>(static_cast<uint32_t>(segment.marks.size()), out);
  for (const Segment::Mark& mark : segment.marks) {
    AppendLittle<uint64_t>(mark.from.value(), out);
    AppendLittle<uint64_t>(mark.index.value(), out);
    AppendLittle<int64_t>(mark.before_ms, out);
  }
}

Written TakeSegment(ByteReader* in) {
  Segment segment;
  segment.front = segment.begin = LogIndex{in->Little<uint64_t>()};
  const Offset line{in->Little<uint64_t>()};
  segment.end = Offset{in->Little<uint64_t>()};
  segment.bytes = in->Little<uint64_t>();
  segment.forgotten = in->Little<uint64_t>();
  segment.oldest_tombstone_ms = in->Little<int64_t>();
  segment.max_timestamp_ms = in->Little<int64_t>();
  segment.forgotten_end = Offset{in->Little<uint64_t>()};
  segment.forgotten_since_ms = in->Little<int64_t>();
  segment.ended_ms = in->Little<int64_t>();
  const auto marks = in->Little<uint32_t>();
  for (uint32_t i = 0; i < marks && in->ok(); ++i) {
    segment.marks.push_back(
        {.from = Offset{in->Little<uint64_t>()}, .index = LogIndex{in->Little<uint64_t>()}, .before_ms = in->Little<int64_t>()});
  }
  return {.segment = std::move(segment), .line = line};
}

void PutListed(const Segment& segment, std::string* out) {
  PutSegment(segment, segment.end, out);
  AppendLittle<uint64_t>(segment.from.value(), out);
  AppendLittle<uint64_t>(segment.front.value(), out);
}

Segment TakeListed(ByteReader* in) {
  Segment segment = TakeSegment(in).segment;
  segment.from = Offset{in->Little<uint64_t>()};
  segment.front = LogIndex{in->Little<uint64_t>()};
  return segment;
}

struct Compactions {
  CompactedSegments compacted;
  std::optional<Compaction> running;
};

bool AreWhole(const CompactedSegments& compacted, const std::optional<Compaction>& running) {
  if (running && (running->partial || !running->open || running->open->begin != running->begin)) return false;
  return compacted.empty() || (compacted.all().size() == 1 && compacted.settled() && compacted.front() == compacted.revision());
}

void PutWhole(const CompactedSegments& compacted, const std::optional<Compaction>& running, std::string* out) {
  AppendLittle<uint8_t>(static_cast<uint8_t>((compacted.empty() ? 0 : kHasLast) | (running ? kHasRunning : 0)), out);
  if (!compacted.empty()) PutSegment(compacted.all().front(), compacted.end(), out);
  if (running) PutSegment(*running->open, running->end, out);
}

Compactions TakeWhole(uint8_t parts, ByteReader* in) {
  Compactions taken;
  if ((parts & kHasLast) != 0) {
    const Segment last = TakeSegment(in).segment;
    taken.compacted = CompactedSegments({last}, last.begin);
  }
  if ((parts & kHasRunning) != 0) {
    const Written open = TakeSegment(in);
    taken.running = {.begin = open.segment.begin, .end = open.line, .open = open.segment};
  }
  return taken;
}

void PutList(const CompactedSegments& compacted, const std::optional<Compaction>& running, std::string* out) {
  const int running_parts = running ? kHasRunning | (running->open ? kHasOpen : 0) | (running->partial ? kIsPartial : 0) : 0;
  AppendLittle<uint8_t>(static_cast<uint8_t>(kHasList | running_parts), out);
  AppendLittle<uint64_t>(compacted.plain_front().value(), out);
  AppendLittle<uint32_t>(static_cast<uint32_t>(compacted.all().size()), out);
  for (const Segment& segment : compacted.all()) PutListed(segment, out);
  if (!running) return;
  AppendLittle<uint64_t>(running->begin.value(), out);
  AppendLittle<uint64_t>(running->end.value(), out);
  if (running->open) PutListed(*running->open, out);
}

Compactions TakeList(uint8_t parts, ByteReader* in) {
  const LogIndex plain_front{in->Little<uint64_t>()};
  std::vector<Segment> segments;
  for (auto left = in->Little<uint32_t>(); left != 0 && in->ok(); --left) segments.push_back(TakeListed(in));
  Compactions taken{.compacted = CompactedSegments(std::move(segments), plain_front), .running = {}};
  if ((parts & kHasRunning) == 0) return taken;
  taken.running = {.begin = LogIndex{in->Little<uint64_t>()}, .end = Offset{in->Little<uint64_t>()}};
  taken.running->partial = (parts & kIsPartial) != 0;
  if ((parts & kHasOpen) != 0) taken.running->open = TakeListed(in);
  return taken;
}

bool HasNoGap(const CompactedSegments& compacted) {
  Offset next;
  for (const Segment& segment : compacted.all()) {
    if (segment.from != next || segment.end < segment.from) return false;
    next = segment.end;
  }
  return true;
}

}  // namespace

Bytes EncodeCompactionStep(const CompactionStep& step) {
  std::string out;
  AppendLittle<uint8_t>(kStepVersion, &out);
  AppendLittle<uint8_t>(static_cast<uint8_t>(step.kind), &out);
  AppendLittle<int64_t>(step.time_ms, &out);
  if (step.kind == CompactionStep::Kind::kEndSegment) AppendLittle<uint64_t>(step.rest.value(), &out);
  if (step.kind == CompactionStep::Kind::kBeginSegment) AppendLittle<uint64_t>(step.from.value(), &out);
  return Bytes(std::move(out));
}

Result<CompactionStep> DecodeCompactionStep(std::string_view payload) {
  ByteReader in(payload);
  const auto version = in.Little<uint8_t>();
  CompactionStep step{.kind = static_cast<CompactionStep::Kind>(in.Little<uint8_t>()), .time_ms = in.Little<int64_t>()};
  if (step.kind == CompactionStep::Kind::kEndSegment) step.rest = LogIndex{in.Little<uint64_t>()};
  if (step.kind == CompactionStep::Kind::kBeginSegment) step.from = Offset{in.Little<uint64_t>()};
  if (!in.ok() || !in.AtEnd() || version != kStepVersion) return Unknown("an entry of " + std::to_string(payload.size()) + " bytes");
  if (step.kind < CompactionStep::Kind::kBegin || step.kind > CompactionStep::Kind::kBeginSegment) {
    return Unknown("step " + std::to_string(static_cast<int>(step.kind)));
  }
  return step;
}

void CompactionState::EncodeTo(std::string* out) const {
  AppendLittle<int64_t>(begun_ms_, out);
  AppendLittle<uint64_t>(new_bytes_, out);
  AppendLittle<uint64_t>(new_tombstones_, out);
  AppendLittle<int64_t>(time_ms_, out);
  AppendLittle<uint64_t>(forgotten_end_.value(), out);
  AppendLittle<int64_t>(forgotten_since_ms_, out);
  // Uses the oldest format that can express the state, so that older versions can read it.
  if (AreWhole(compacted_, running_)) return PutWhole(compacted_, running_, out);
  PutList(compacted_, running_, out);
}

Result<CompactionState> CompactionState::Decode(std::string_view bytes) {
  ByteReader in(bytes);
  CompactionState state;
  state.begun_ms_ = in.Little<int64_t>();
  state.new_bytes_ = in.Little<uint64_t>();
  state.new_tombstones_ = in.Little<uint64_t>();
  state.time_ms_ = in.Little<int64_t>();
  state.forgotten_end_ = Offset{in.Little<uint64_t>()};
  state.forgotten_since_ms_ = in.Little<int64_t>();
  const auto parts = in.Little<uint8_t>();
  const bool listed = (parts & kHasList) != 0;
  Compactions compactions = listed ? TakeList(parts, &in) : TakeWhole(parts, &in);
  const int known = listed ? kHasList | kHasRunning | kHasOpen | kIsPartial : kHasLast | kHasRunning;
  if (!in.ok() || !in.AtEnd() || (parts & ~known) != 0 || !HasNoGap(compactions.compacted)) {
    return Unknown(std::to_string(bytes.size()) + " bytes");
  }
  state.compacted_ = std::move(compactions.compacted);
  state.running_ = std::move(compactions.running);
  return state;
}

}  // namespace flotilla::partition
