#include "client/schemas/schema.h"

#include <array>
#include <set>
#include <utility>

#include "client/schemas/avro/avro_schema.h"
#include "client/schemas/json/json_schema.h"
#include "client/schemas/protobuf/protobuf_schema.h"

namespace flotilla::schemas {
namespace {

constexpr std::array<std::string_view, 3> kFormatNames = {"AVRO", "PROTOBUF", "JSON"};

}  // namespace

class SchemaParser {
 public:
  explicit SchemaParser(const FetchReference& fetch) : fetch_(fetch) {}

  client::Result<SchemaPointer> Parse(const Source& source) {
    if (client::Error error = Add("", source); !error.ok()) return error;
    constexpr std::array kParsers = {&ParseAvroSchema, &ParseProtobufSchema, &ParseJsonSchema};
    const client::Result<std::shared_ptr<Schema>> schema = kParsers[static_cast<size_t>(source.format)](documents_);
    if (!schema.ok()) return kInvalidSchema(std::string(schema.error().message()));
    (*schema)->description_.format = source.format;
    (*schema)->description_.bytes = bytes_;
    return SchemaPointer(*schema);
  }

 private:
  client::Error Add(const std::string& name, const Source& source) {
    if (source.text.size() > kSchemaBytesMax) return kSchemaTooLarge("the schema is larger than " + cli::ByteText(kSchemaBytesMax));
    bytes_ += source.text.size();
    if (bytes_ > kReferencedBytesMax) {
      return kSchemaTooLarge("the schema and its references are larger than " + cli::ByteText(kReferencedBytesMax));
    }
    for (const Reference& reference : source.references) {
      if (!names_.insert(reference.name).second) continue;
      if (names_.size() > kReferencesMax)
        return kSchemaTooLarge("the schema has more than " + std::to_string(kReferencesMax) + " references");
      const std::string where = "reference " + Quoted(reference.name);
      const client::Result<Source> other = fetch_(reference);
      if (other.error().code() == client::ErrorCode::kNotFound) return kInvalidSchema(where + ": " + std::string(other.error().message()));
      if (!other.ok()) return other.error().Prefixed(where);
      if (other->format != source.format) return kInvalidSchema(where + " has the type " + std::string(FormatName(other->format)));
      if (client::Error error = Add(reference.name, *other); !error.ok()) return error;
    }
    documents_.push_back({.name = name, .text = source.text});
    return {};
  }

  const FetchReference& fetch_;
  std::set<std::string> names_;
  std::vector<Document> documents_;
  size_t bytes_ = 0;
};

std::string_view FormatName(Format format) { return kFormatNames[static_cast<size_t>(format)]; }

std::optional<Format> ParseFormat(std::string_view name) {
  for (const Format format : {Format::kAvro, Format::kProtobuf, Format::kJson}) {
    if (cli::LowerCase(std::string(name)) == cli::LowerCase(std::string(FormatName(format)))) return format;
  }
  return std::nullopt;
}

client::Result<MessageIndexes> Schema::FindMessage(std::string_view name) const {
  if (name.empty()) return MessageIndexes();
  return kBadRequest("only a Protobuf schema has messages to choose from; leave out the message " + Quoted(name));
}

client::Result<SchemaPointer> ParseSchema(const Source& source, const FetchReference& fetch) { return SchemaParser(fetch).Parse(source); }

}  // namespace flotilla::schemas
