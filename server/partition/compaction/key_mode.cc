#include "server/partition/compaction/key_mode.h"

namespace flotilla::partition {
namespace {

// The first byte of a payload. A CompactionStep has 1 there.
constexpr char kKeyChangeTag = 2;
constexpr char kFoundKeysTag = 3;

Status Unreadable(const std::string& what) { return Status(Reason::kCorruptMessage, what + "; the format is unknown"); }

}  // namespace

void AppendKeyMode(const KeyMode& mode, std::string* out) {
  AppendLittle<uint8_t>(static_cast<uint8_t>(mode.stage), out);
  AppendLittle<uint32_t>(mode.epoch, out);
  AppendLittle<uint64_t>(mode.since.value(), out);
  AppendLittle<uint64_t>(mode.next.value(), out);
  AppendLittle<uint64_t>(mode.end.value(), out);
}

Result<KeyMode> TakeKeyMode(ByteReader* in) {
  const KeyMode mode{.stage = static_cast<KeyMode::Stage>(in->Little<uint8_t>()),
                     .epoch = in->Little<uint32_t>(),
                     .since = LogIndex{in->Little<uint64_t>()},
                     .next = Offset{in->Little<uint64_t>()},
                     .end = Offset{in->Little<uint64_t>()}};
  if (!in->ok() || mode.stage > KeyMode::Stage::kOn || mode.epoch == 0) return Unreadable("whether the partition is compacted");
  return mode;
}

bool IsKeyChange(std::string_view payload) { return payload.starts_with(kKeyChangeTag); }

Bytes EncodeKeyChange(const KeyChange& change) {
  std::string out(1, kKeyChangeTag);
  AppendLittle<uint32_t>(change.epoch, &out);
  AppendLittle<uint8_t>(change.keeps_keys ? 1 : 0, &out);
  return Bytes(std::move(out));
}

Result<KeyChange> DecodeKeyChange(std::string_view payload) {
  ByteReader in(payload);
  in.Take(1);
  const KeyChange change{.epoch = in.Little<uint32_t>(), .keeps_keys = in.Little<uint8_t>() != 0};
  if (!in.ok() || !in.AtEnd()) return Unreadable("a change of cleanup in " + std::to_string(payload.size()) + " bytes");
  return change;
}

bool IsFoundKeys(std::string_view payload) { return payload.starts_with(kFoundKeysTag); }

Bytes EncodeFoundKeys(const FoundKeys& found) {
  std::string out(1, kFoundKeysTag);
  AppendLittle<uint64_t>(found.from.value(), &out);
  AppendLittle<uint64_t>(found.to.value(), &out);
  AppendLittle<int64_t>(found.time_ms, &out);
  for (const auto& [key, position] : found.keys) {
    AppendSized(key, &out);
    out.append(EncodeKeyPosition(position).view());
  }
  return Bytes(std::move(out));
}

Result<FoundKeys> DecodeFoundKeys(std::string_view payload) {
  ByteReader in(payload);
  in.Take(1);
  FoundKeys found{.from = Offset{in.Little<uint64_t>()}, .to = Offset{in.Little<uint64_t>()}, .time_ms = in.Little<int64_t>()};
  while (!in.AtEnd()) {
    const std::string_view key = in.TakeSized();
    FLOTILLA_ASSIGN_OR_RETURN(const KeyPosition position, DecodeKeyPosition(in.Take(kKeyPositionBytes)));
    found.keys.emplace_back(key, position);
  }
  if (!in.ok() || found.to < found.from) return Unreadable("a list of keys in " + std::to_string(payload.size()) + " bytes");
  return found;
}

}  // namespace flotilla::partition
