#include "client/copy/export/parquet_writer.h"

#include <algorithm>
#include <utility>

#include "client/cpp/compression.h"
#include "storage/base/coding.h"
#include "storage/base/varint.h"

// Field numbers and enum values are those of parquet.thrift in the Apache Parquet format.
namespace flotilla::copy {
namespace {

constexpr std::string_view kParquetMagic = "PAR1";
constexpr int kParquetPlain = 0;
constexpr int kParquetRle = 3;
constexpr int kParquetZstd = 6;

int PhysicalTypeOf(ParquetType type) {
  if (type == ParquetType::kInt32) return 1;
  return type == ParquetType::kBytes || type == ParquetType::kText ? 6 : 2;
}

void AppendParquetNumber(ParquetType type, int64_t number, std::string* out) {
  if (type == ParquetType::kInt32) return AppendLittle<int32_t>(static_cast<int32_t>(number), out);
  AppendLittle<int64_t>(number, out);
}

}  // namespace

// Thrift's compact protocol. The fields of a struct are written in ascending order, at most 15 apart.
class ParquetWriter::Thrift {
 public:
  enum Type : uint8_t { kTrue = 1, kI32 = 5, kI64 = 6, kBinary = 8, kList = 9, kStruct = 12 };

  explicit Thrift(std::string* out) : out_(out) {}

  // Field 0 is an element of a list, or the outermost struct.
  Thrift& Begin(int field = 0) {
    Field(field, kStruct);
    last_fields_.push_back(0);
    return *this;
  }
  Thrift& End() {
    out_->push_back(0);
    last_fields_.pop_back();
    return *this;
  }
  Thrift& True(int field) {
    Field(field, kTrue);
    return *this;
  }
  // The numbers of this file are never negative.
  Thrift& Number(int field, Type type, size_t number) {
    Field(field, type);
    AppendVarint(number << 1, out_);
    return *this;
  }
  Thrift& Enum(int field, int value) { return Number(field, kI32, static_cast<size_t>(value)); }
  Thrift& Text(int field, std::string_view text) {
    Field(field, kBinary);
    AppendVarint(text.size(), out_);
    out_->append(text);
    return *this;
  }
  Thrift& List(int field, Type type, size_t count) {
    Field(field, kList);
    out_->push_back(static_cast<char>(std::min<size_t>(count, 15) << 4 | type));
    if (count >= 15) AppendVarint(count, out_);
    return *this;
  }

 private:
  void Field(int field, Type type) {
    if (field != 0) out_->push_back(static_cast<char>((field - std::exchange(last_fields_.back(), field)) << 4 | type));
  }

  std::string* out_;
  std::vector<int> last_fields_;
};

ParquetWriter::ParquetWriter(std::ostream& out, const std::vector<ParquetColumn>& columns, size_t row_group_bytes)
    : out_(out), row_group_bytes_(row_group_bytes) {
  for (const ParquetColumn& column : columns) columns_.push_back({.schema = column});
  Write(kParquetMagic);
}

void ParquetWriter::AddNumber(int64_t number) {
  Column& column = columns_[next_column_];
  AppendParquetNumber(column.schema.type, number, &column.values);
  column.min = rows_ == 0 ? number : std::min(column.min, number);
  column.max = rows_ == 0 ? number : std::max(column.max, number);
  EndValue();
}

void ParquetWriter::AddBytes(std::optional<std::string_view> bytes) {
  Column& column = columns_[next_column_];
  if (column.schema.optional) column.present.resize(rows_ / 8 + 1);
  if (column.schema.optional && bytes) column.present.back() = static_cast<char>(column.present.back() | 1 << (rows_ % 8));
  if (bytes) {
    AppendLittle<uint32_t>(static_cast<uint32_t>(bytes->size()), &column.values);
    column.values.append(*bytes);
  }
  EndValue();
}

void ParquetWriter::EndValue() {
  if (++next_column_ < columns_.size()) return;
  next_column_ = 0;
  ++rows_;
  size_t bytes = 0;
  for (const Column& column : columns_) bytes += column.values.size();
  if (bytes >= row_group_bytes_) WriteRowGroup();
}

void ParquetWriter::WriteRowGroup() {
  Thrift metadata(&row_group_metadata_);
  metadata.Begin().List(1, Thrift::kStruct, columns_.size());
  size_t bytes = 0;
  for (Column& column : columns_) bytes += WriteColumn(column, metadata);
  metadata.Number(2, Thrift::kI64, bytes).Number(3, Thrift::kI64, rows_).End();
  total_rows_ += std::exchange(rows_, 0);
  ++row_groups_;
}

size_t ParquetWriter::WriteColumn(Column& column, Thrift& metadata) {
  std::string page;
  if (column.schema.optional) {
    // The definition levels, as one bit-packed run.
    std::string run;
    AppendVarint(column.present.size() << 1 | 1, &run);
    run += std::exchange(column.present, {});
    AppendLittle<uint32_t>(static_cast<uint32_t>(run.size()), &page);
    page += run;
  }
  page += std::exchange(column.values, {});
  const Bytes compressed = client::Compress(client::Codec::kZstd, page);
  const std::string_view stored = compressed.empty() ? std::string_view(page) : compressed.view();

  std::string header;
  Thrift page_header(&header);
  page_header.Begin().Enum(1, 0).Number(2, Thrift::kI32, page.size()).Number(3, Thrift::kI32, stored.size());
  page_header.Begin(5).Number(1, Thrift::kI32, rows_).Enum(2, kParquetPlain).Enum(3, kParquetRle).Enum(4, kParquetRle).End().End();

  const ParquetType type = column.schema.type;
  metadata.Begin().Number(2, Thrift::kI64, position_).Begin(3).Enum(1, PhysicalTypeOf(type));
  metadata.List(2, Thrift::kI32, 2).Enum(0, kParquetPlain).Enum(0, kParquetRle).List(3, Thrift::kBinary, 1).Text(0, column.schema.name);
  metadata.Enum(4, compressed.empty() ? 0 : kParquetZstd)
      .Number(5, Thrift::kI64, rows_)
      .Number(6, Thrift::kI64, header.size() + page.size());
  metadata.Number(7, Thrift::kI64, header.size() + stored.size()).Number(9, Thrift::kI64, position_);
  if (type != ParquetType::kBytes && type != ParquetType::kText) {
    std::string min;
    std::string max;
    AppendParquetNumber(type, column.min, &min);
    AppendParquetNumber(type, column.max, &max);
    // Older readers know only the deprecated fields 1 and 2.
    metadata.Begin(12).Text(1, max).Text(2, min).Number(3, Thrift::kI64, 0).Text(5, max).Text(6, min).End();
  }
  metadata.End().End();
  Write(header);
  Write(stored);
  return header.size() + page.size();
}

void ParquetWriter::Finish() {
  if (rows_ != 0) WriteRowGroup();
  std::string footer;
  Thrift file(&footer);
  file.Begin().Enum(1, 1).List(2, Thrift::kStruct, columns_.size() + 1);
  file.Begin().Text(4, "schema").Number(5, Thrift::kI32, columns_.size()).End();
  for (const Column& column : columns_) {
    file.Begin().Enum(1, PhysicalTypeOf(column.schema.type)).Enum(3, column.schema.optional ? 1 : 0).Text(4, column.schema.name);
    // The converted type for older readers, and the logical type: STRING, or TIMESTAMP(isAdjustedToUTC, MILLIS).
    if (column.schema.type == ParquetType::kText) file.Enum(6, 0).Begin(10).Begin(1).End().End();
    if (column.schema.type == ParquetType::kTimestampMillis)
      file.Enum(6, 9).Begin(10).Begin(8).True(1).Begin(2).Begin(1).End().End().End().End();
    file.End();
  }
  file.Number(3, Thrift::kI64, total_rows_).List(4, Thrift::kStruct, row_groups_);
  footer += row_group_metadata_;
  file.Text(6, "flotilla").List(7, Thrift::kStruct, columns_.size());
  // Readers ignore min_value and max_value without a column order: TYPE_ORDER.
  for (size_t i = 0; i < columns_.size(); ++i) file.Begin().Begin(1).End().End();
  file.End();
  AppendLittle<uint32_t>(static_cast<uint32_t>(footer.size()), &footer);
  Write(footer);
  Write(kParquetMagic);
}

void ParquetWriter::Write(std::string_view bytes) {
  out_ << bytes;
  position_ += bytes.size();
}

}  // namespace flotilla::copy
