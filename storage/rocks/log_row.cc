#include "storage/rocks/log_row.h"

#include "storage/base/coding.h"
#include "storage/log/entry.h"

namespace flotilla::storage {
namespace {

// A plain row begins with the version of its header, which stays below these.
constexpr uint8_t kMarkedRow = 0x81;
constexpr uint8_t kPointerRow = 0x82;

}  // namespace

void AppendRowPrefix(const BatchMark& mark, std::string* row) {
  AppendLittle<uint8_t>(kMarkedRow, row);
  AppendLittle<uint64_t>(mark.batch, row);
  AppendLittle<uint64_t>(mark.offset, row);
}

void AppendRowPrefix(const WalPosition& pointer, std::string* row) {
  AppendLittle<uint8_t>(kPointerRow, row);
  AppendLittle<uint64_t>(pointer.file, row);
  AppendLittle<uint64_t>(pointer.offset, row);
}

LogRow ParseLogRow(std::string_view row) {
  ByteReader in(row);
  const auto form = in.Little<uint8_t>();
  const auto within = in.Little<uint64_t>();
  const auto offset = in.Little<uint64_t>();
  const std::string_view entry = in.Take(in.remaining());
  if (form == kMarkedRow && entry.size() > kEncodedHeaderBytes) return {.mark = BatchMark{within, offset}, .entry = entry};
  if (form == kPointerRow && entry.size() == kEncodedHeaderBytes) return {.pointer = WalPosition{within, offset}, .entry = entry};
  return {.entry = row};
}

}  // namespace flotilla::storage
