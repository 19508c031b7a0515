#include "server/partition/record_walk.h"

#include <algorithm>

namespace flotilla::partition {
namespace {

enum RecordField : uint32_t { kKey = 1, kValue = 2, kTimestamp = 4 };
enum WireType : uint32_t { kVarint = 0, kFixed64 = 1, kLengthDelimited = 2, kFixed32 = 5 };

uint64_t TakeNumber(std::string_view* bytes) {
  uint64_t value = 0;
  for (uint32_t shift = 0; !bytes->empty() && shift < 64; shift += 7) {
    const auto byte = static_cast<uint8_t>(bytes->front());
    bytes->remove_prefix(1);
    value |= uint64_t{byte & 0x7fU} << shift;
    if (byte < 0x80) break;
  }
  return value;
}

std::string_view TakeBytes(uint64_t count, std::string_view* bytes) {
  const std::string_view taken = bytes->substr(0, std::min<uint64_t>(count, bytes->size()));
  bytes->remove_prefix(taken.size());
  return taken;
}

void ReadRecord(RecordView* record) {
  std::string_view rest = record->bytes;
  while (!rest.empty()) {
    const uint64_t tag = TakeNumber(&rest);
    const uint64_t field = tag >> 3;
    switch (tag & 7) {
      case kVarint: {
        const uint64_t value = TakeNumber(&rest);
        if (field == kTimestamp) record->timestamp_ms = static_cast<int64_t>(value);
        break;
      }
      case kFixed64: TakeBytes(8, &rest); break;
      case kFixed32: TakeBytes(4, &rest); break;
      default: {
        const uint64_t length = TakeNumber(&rest);
        const std::string_view value = TakeBytes(length, &rest);
        if (field == kKey) record->key = value;
        if (field == kValue) record->has_value = true;
      }
    }
  }
}

}  // namespace

bool RecordWalk::Next() {
  if (rest_.empty()) return false;
  const std::string_view from = rest_;
  TakeNumber(&rest_);  // the tag: a record, nothing else is in a set
  const uint64_t length = TakeNumber(&rest_);
  record_ = {};
  record_.bytes = TakeBytes(length, &rest_);
  record_.framed = from.substr(0, from.size() - rest_.size());
  ReadRecord(&record_);
  return true;
}

bool OnlyDeletes(std::string_view set) {
  for (RecordWalk walk(set); walk.Next();) {
    if (walk.record().has_value) return false;
  }
  return true;
}

}  // namespace flotilla::partition
