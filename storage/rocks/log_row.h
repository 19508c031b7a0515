// The three forms of an entry's row; the grammar is in storage/README.md. Pure.
//
//   plain     header, payload                           every row of format 1, and small entries
//   marked    position in its batch, header, payload    a large entry as it is written
//   pointer   position in the WAL, header               what a flush makes of a marked row
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "storage/rocks/wal_layout.h"

namespace flotilla::storage {

// Where a payload begins in the batch that wrote it.
struct BatchMark {
  uint64_t batch = 0;
  uint64_t offset = 0;
};

struct LogRow {
  std::optional<BatchMark> mark;
  std::optional<WalPosition> pointer;
  std::string_view entry;  // the header, and the payload unless there is a pointer
};

inline constexpr size_t kRowPrefixBytes = 17;

// The bytes before the header.
void AppendRowPrefix(const BatchMark& mark, std::string* row);
void AppendRowPrefix(const WalPosition& pointer, std::string* row);
// Bytes of no known form count as plain: the entry's decoder refuses them.
LogRow ParseLogRow(std::string_view row);

}  // namespace flotilla::storage
