// Records as text: what `consume` prints, and what `produce` reads.
//
//   RecordFormat format = *RecordFormat::Parse("%p/%o %k %v\n");
//   format.Print(out, "logs", partition, cursor);
//
// JSON, one object a line, the same for both directions:
//   {"topic":"logs","partition":0,"offset":7,"timestamp_ms":1700000000000,"key":"k","value":{"base64":"AP8="},
//    "headers":[{"key":"trace","value":"1"}]}
#pragma once

#include <cstdint>
#include <iosfwd>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "client/cpp/error.h"
#include "client/cpp/record_cursor.h"

namespace flotilla::cli {

// A key or value as a schema, or as an integer, shows it.
struct DecodedPart {
  std::string json;      // empty: the bytes are shown
  std::string branches;  // see schemas::DecodedValue
  // The members of the object that describes the schema: "\"id\":7". Empty: there is none.
  std::string schema;
  std::string subject;  // "orders-value/2"
  std::string error;    // why it could not be decoded
};

struct DecodedRecord {
  DecodedPart key;
  DecodedPart value;
  std::span<const std::string> integer_headers;
};

// A signed big-endian integer, as Kafka's serializers write it. Nothing: it does not have 1, 2, 4 or 8 bytes.
std::optional<int64_t> IntegerOfBytes(std::string_view bytes);

class RecordFormat {
 public:
  // %t topic, %p partition, %o offset, %k key, %v value, %h headers (key=value,...; only the key if the value is null), %d time,
  // %s size of the value in bytes, %S its subject and version, %% a percent sign; escapes as in Unescape.
  static client::Result<RecordFormat> Parse(std::string_view format);
  void Print(std::ostream& out, std::string_view topic, int32_t partition, const client::RecordCursor& record,
             const DecodedRecord& decoded = {}) const;
  bool shows_subject() const;

 private:
  struct Piece {
    char verb = 0;  // 0: the text
    std::string text;
  };
  std::vector<Piece> pieces_;
};

// Without a newline. A key, value or header value longer than `truncate_bytes` is cut, text at a character boundary, and the object gains
// "truncated":true and "value_size".
std::string RecordJson(std::string_view topic, int32_t partition, const client::RecordCursor& record, size_t truncate_bytes = SIZE_MAX,
                       const DecodedRecord& decoded = {});
// The same with one type for each field: keys, values and header values that are not decoded are {"base64": ..} or null.
std::string Base64RecordJson(std::string_view topic, int32_t partition, const client::RecordCursor& record, const DecodedRecord& decoded);
// The array "headers" of that object.
std::string HeadersJson(const client::RecordCursor& record);
// Its object "key_schema" or "value_schema", if the part has a schema.
std::optional<std::string> SchemaJson(const DecodedPart& decoded);

// What key_schema or value_schema says of JSON that is to be encoded again.
struct DecodingNotes {
  std::string message;   // the Protobuf message; empty: the first
  std::string branches;  // see schemas::EncodeHints
};

// A record to be written, with memory of its own.
struct OwnedRecord {
  std::optional<std::string> key;
  std::optional<std::string> value;
  std::vector<std::pair<std::string, std::optional<std::string>>> headers;  // no value: null
  std::optional<int64_t> timestamp_ms;
  std::optional<int32_t> partition;
  DecodingNotes key_notes;
  DecodingNotes value_notes;
};
struct JsonParts {
  bool key = false;
  bool value = false;
};
// An object as RecordJson makes it; topic and offset are ignored, a value that is neither a string nor {"base64": ..} is stored
// as its text stands there, digit for digit. So is any part in `to_encode`, unless it is null and has no schema. INVALID_ARGUMENT.
client::Result<OwnedRecord> ParseRecordJson(std::string_view line, JsonParts to_encode = {});

}  // namespace flotilla::cli
