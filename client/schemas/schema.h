// A parsed schema of any format. Immutable; any thread.
//
//   const client::Result<SchemaPointer> schema = ParseSchema({.format = Format::kAvro, .text = text}, FetchReference);
//   Budget budget = Budget::ForRecords(bytes.size());
//   const client::Error error = (*schema)->Decode({.bytes = bytes}, budget, decoded);
#pragma once

#include <compare>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "client/schemas/work.h"

namespace flotilla::schemas {

enum class Format : uint8_t { kAvro, kProtobuf, kJson };
// "AVRO", "PROTOBUF" or "JSON".
std::string_view FormatName(Format format);
// In any case.
std::optional<Format> ParseFormat(std::string_view name);

// `name` is what the schema calls the other one: an Avro type, a Protobuf import, or the URL of a $ref.
struct Reference {
  auto operator<=>(const Reference&) const = default;

  std::string name;
  std::string subject;
  int32_t version = 0;
};
// In a compatibility check: the version of a referenced schema that comes with the request.
inline constexpr int32_t kDraftVersion = INT32_MAX;

struct Source {
  bool operator==(const Source&) const = default;

  Format format = Format::kAvro;
  // For Protobuf also a serialized FileDescriptorProto in base64.
  std::string text;
  std::vector<Reference> references;
};

// Which message of a Protobuf schema: its index in the file, then in each enclosing message. Empty: the first.
using MessageIndexes = std::vector<int32_t>;

// A key or a value without the schema id.
struct Payload {
  std::string_view bytes;
  MessageIndexes message = {};
  // Decode shows the times and decimals of Kafka Connect and Debezium as text, which Encode does not take.
  bool readable = false;
};

struct DecodedValue {
  std::string json;  // without whitespace
  // For each Avro union with two or more branches besides null, its value's JSON pointer and the name of its branch, as the members of
  // an object: "/event":"shop.OrderCancelled"
  std::string branches;
};

// What the JSON of a value does not say.
struct EncodeHints {
  MessageIndexes message = {};
  std::string_view branches = {};  // a valid JSON object with DecodedValue::branches, or empty
};

class Schema {
 public:
  struct Description {
    Format format = Format::kAvro;
    // What the registry stores.
    std::string text;
    // Equal for schemas that differ only in spelling. It includes defaults and documentation, but not the references.
    std::string identity;
    // Also equal if they differ in the order of Protobuf fields and imports, or in an Avro attribute with its default value.
    std::string normalized;
    // Of a Protobuf schema that declares a map's entry type before another message: the same with `map<>` fields, as Confluent's
    // normalization writes it. Its message indexes differ.
    std::string text_with_maps;
    // A broken rule that does not hinder decoding. Only a new schema is refused for it, because other registries have accepted such.
    std::string flaw;
    // The rules that Validate cannot check.
    std::vector<std::string> warnings;
    // Of the text, with that of the references.
    size_t bytes = 0;
  };

  virtual ~Schema() = default;
  const Description& description() const { return description_; }

  // Why a consumer with this schema cannot read all records that were written with `writer`, which has the same format.
  virtual std::vector<Problem> CheckReads(const Schema& writer, Budget& budget) const = 0;

  // These three fail with INVALID_RECORD or RECORD_TOO_COMPLEX, and may have appended a part by then.
  virtual client::Error Decode(const Payload& payload, Budget& budget, DecodedValue& decoded) const = 0;
  virtual client::Error Validate(const Payload& payload, Budget& budget) const = 0;
  virtual client::Error Encode(std::string_view json, const EncodeHints& hints, std::string& out) const = 0;

  // The full name of the Avro record or the Protobuf message, or the JSON Schema's title. May be empty.
  virtual std::string RecordName(const MessageIndexes& message) const = 0;
  // `name` may omit the package. Empty: the first message.
  virtual client::Result<MessageIndexes> FindMessage(std::string_view name) const;
  // For Protobuf, the FileDescriptorProto in base64.
  virtual std::string Serialized() const { return description_.text; }

 protected:
  Description description_;

 private:
  friend class SchemaParser;
};

using SchemaPointer = std::shared_ptr<const Schema>;
using FetchReference = std::function<client::Result<Source>(const Reference&)>;

// INVALID_SCHEMA, SCHEMA_TOO_LARGE, or the error of `fetch` unless that is a NOT_FOUND.
client::Result<SchemaPointer> ParseSchema(const Source& source, const FetchReference& fetch);

// For the parser of each format. A document comes after those that it refers to, so the schema itself is the last.
struct Document {
  std::string name;
  std::string text;
  std::map<std::string, size_t> references = {};  // the index of the document that each of its own names stands for
};

}  // namespace flotilla::schemas
