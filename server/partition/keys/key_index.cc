#include "server/partition/keys/key_index.h"

#include <algorithm>
#include <utility>

#include "storage/base/coding.h"

namespace flotilla::partition {
namespace {

// The approximate memory overhead of a row, without its key.
constexpr size_t kRowBytes = 64;

constexpr std::string_view kCursorRow = "keys-cursor";

storage::StateWrite CursorRow(const KeyCursor& cursor) {
  std::string out;
  AppendLittle<uint64_t>(cursor.next.value(), &out);
  AppendLittle<int64_t>(cursor.since_ms, &out);
  return {.kind = storage::StateWrite::Kind::kPut, .key = std::string(kCursorRow), .value = Bytes::Copy(out)};
}

std::string EncodeMark(uint64_t opening, uint64_t number) {
  std::string out;
  AppendLittle<uint64_t>(opening, &out);
  AppendLittle<uint64_t>(number, &out);
  return out;
}

}  // namespace

std::string KeyRowName(std::string_view key) {
  std::string name(kKeyRows);
  name.append(key);
  return name;
}

Bytes EncodeKeyPosition(const KeyPosition& position) {
  std::string out;
  out.reserve(kKeyPositionBytes);
  AppendLittle<uint64_t>(position.index.value(), &out);
  AppendLittle<uint64_t>(position.offset.value(), &out);
  AppendLittle<uint8_t>(position.deleted ? 1 : 0, &out);
  return Bytes(std::move(out));
}

Result<KeyPosition> DecodeKeyPosition(std::string_view row) {
  ByteReader in(row);
  KeyPosition position;
  position.index = LogIndex{in.Little<uint64_t>()};
  position.offset = Offset{in.Little<uint64_t>()};
  position.deleted = in.Little<uint8_t>() != 0;
  if (in.ok() && in.AtEnd()) return position;
  return Status(Reason::kCorruptMessage, "the row of a key has " + std::to_string(row.size()) + " bytes, not 17");
}

void KeyIndex::Open(const storage::LogReader& store, GroupId group) {
  *this = KeyIndex();
  const Result<std::optional<Bytes>> mark = store.GetState(group, kMarkRow);
  if (!mark.ok() || !mark->has_value()) return;
  ByteReader in((*mark)->view());
  opening_ = in.Little<uint64_t>() + 1;
}

std::optional<KeyCursor> KeyIndex::StoredCursor(const storage::LogReader& store, GroupId group) {
  const Result<std::optional<Bytes>> row = store.GetState(group, kCursorRow);
  if (!row.ok() || !row->has_value()) return std::nullopt;
  ByteReader in((*row)->view());
  const KeyCursor cursor{.next = Offset{in.Little<uint64_t>()}, .since_ms = in.Little<int64_t>()};
  return in.ok() && in.AtEnd() ? std::optional(cursor) : std::nullopt;
}

void KeyIndex::Void() {
  Forget();
  ++opening_;
  void_ = true;
}

void KeyIndex::Forget() {
  recent_.clear();
  unwritten_.clear();
  unwritten_bytes_ = 0;
  dropped_.clear();
  voided_ = false;
  written_ = marked_;
  cursor_.reset();
  // Reads in progress find nothing in invalidated rows, and finish by themselves.
}

void KeyIndex::NoteNew(std::string_view key, const KeyPosition& position) {
  if (const std::shared_ptr<KeyFilter> changes = changes_.lock()) changes->Add(key);
  Note(key, position);
}

void KeyIndex::Note(std::string_view key, const KeyPosition& position) {
  const auto [found, fresh] = recent_.try_emplace(std::string(key));
  if (fresh || found->second.written) {
    unwritten_.push_back(found);
    unwritten_bytes_ += key.size() + kRowBytes;
  }
  found->second = {.position = position, .mark = marked_ + 1, .written = false};
}

bool KeyIndex::due() const { return unwritten_bytes_ >= limits::kKeyRowsBytes || drops(); }

bool KeyIndex::WriteRows(std::vector<storage::StateWrite>* rows) {
  using Kind = storage::StateWrite::Kind;
  if (void_ && !voided_) {
    rows->push_back({.kind = Kind::kDeletePrefix, .key = std::string(kKeyRows), .value = {}});
    voided_ = true;
    // The rest may not fit into this write, and the old cursor must not outlive its rows.
    if (cursor_) rows->push_back(CursorRow({.since_ms = cursor_->since_ms}));
  }
  // Deletes come before writes: a key may have been written again.
  for (std::string& key : std::exchange(dropped_, {})) rows->push_back({.kind = Kind::kDelete, .key = KeyRowName(key), .value = {}});
  size_t bytes = 0;
  // The store writes rows faster in key order.
  std::sort(unwritten_.begin(), unwritten_.end(), [](const auto& a, const auto& b) { return a->first < b->first; });
  for (; !unwritten_.empty(); unwritten_.pop_front()) {
    auto& [key, recent] = *unwritten_.front();
    if (bytes > limits::kKeyRowsBytesMax) return false;
    std::string name = KeyRowName(key);
    bytes += name.size() + kRowBytes;
    unwritten_bytes_ -= key.size() + kRowBytes;
    rows->push_back({.kind = Kind::kPut, .key = std::move(name), .value = EncodeKeyPosition(recent.position)});
    recent.written = true;
  }
  if (cursor_) rows->push_back(CursorRow(*cursor_));
  rows->push_back({.kind = Kind::kPut, .key = std::string(kMarkRow), .value = Bytes(EncodeMark(opening_, ++marked_))});
  return true;
}

const KeyPosition* KeyIndex::Find(std::string_view key) const {
  const auto found = recent_.find(key);
  return found == recent_.end() ? nullptr : &found->second.position;
}

std::vector<std::pair<std::string, KeyPosition>> KeyIndex::From(std::string_view prefix, const std::optional<std::string>& after,
                                                                size_t count) const {
  std::vector<std::pair<std::string, KeyPosition>> out;
  const bool resumes = after && *after >= prefix;
  auto at = resumes ? recent_.upper_bound(*after) : recent_.lower_bound(prefix);
  for (; at != recent_.end() && at->first.starts_with(prefix) && out.size() < count; ++at) out.emplace_back(at->first, at->second.position);
  return out;
}

void KeyIndex::Confirm(std::string_view mark) {
  ByteReader in(mark);
  const auto opening = in.Little<uint64_t>();
  const auto number = in.Little<uint64_t>();
  if (!in.ok() || opening != opening_ || number <= written_) return;
  void_ = voided_ = false;  // the delete precedes every mark of this opening
  written_ = number;
  const uint64_t spare = pins_.empty() ? written_ : std::min(written_, *pins_.begin());
  std::erase_if(recent_, [spare](const auto& row) { return row.second.written && row.second.mark <= spare; });
}

}  // namespace flotilla::partition
