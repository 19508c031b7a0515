// Writes a flat Parquet file: one page for each column of a row group, plain encoding, zstd. Debian has no Parquet library.
//
//   ParquetWriter file(out, {{.name = "offset", .type = ParquetType::kInt64}, {.name = "key", .type = ParquetType::kBytes, .optional =
//   true}}); file.AddNumber(7); file.AddBytes(std::nullopt);  // the values of each row, in the order of the columns file.Finish();
#pragma once

#include <cstdint>
#include <optional>
#include <ostream>
#include <string>
#include <string_view>
#include <vector>

namespace flotilla::copy {

enum class ParquetType : uint8_t { kInt32, kInt64, kTimestampMillis, kBytes, kText };

struct ParquetColumn {
  std::string name;
  ParquetType type = ParquetType::kBytes;
  bool optional = false;  // for bytes and text
};

class ParquetWriter {
 public:
  // `out` outlives this, and shows whether writes fail. A row group is held in memory until it has `row_group_bytes`.
  ParquetWriter(std::ostream& out, const std::vector<ParquetColumn>& columns, size_t row_group_bytes = size_t{32} << 20);

  void AddNumber(int64_t number);
  void AddBytes(std::optional<std::string_view> bytes);
  void Finish();

 private:
  struct Column {
    ParquetColumn schema;
    std::string values = {};
    std::string present = {};  // a bit for each row, if it is optional
    // Of numbers, so that readers can skip row groups.
    int64_t min = 0;
    int64_t max = 0;
  };
  class Thrift;

  void EndValue();
  void WriteRowGroup();
  // Returns its size before compression.
  size_t WriteColumn(Column& column, Thrift& metadata);
  void Write(std::string_view bytes);

  std::ostream& out_;
  const size_t row_group_bytes_;
  std::vector<Column> columns_;
  size_t next_column_ = 0;
  size_t rows_ = 0;  // in this row group
  size_t position_ = 0;
  size_t total_rows_ = 0;
  size_t row_groups_ = 0;
  std::string row_group_metadata_;
};

}  // namespace flotilla::copy
