#include "client/text/record_text.h"

#include <algorithm>
#include <bit>
#include <limits>
#include <ostream>

#include "client/text/json_text.h"
#include "client/text/text.h"
#include "storage/base/text.h"

namespace flotilla::cli {
namespace {

client::Error Invalid(std::string message) {
  return client::Error(client::ErrorCode::kInvalidArgument, "USAGE", client::Retry::kNever, std::move(message));
}

std::optional<int64_t> IntegerOfHeader(const client::HeaderView& header, const DecodedRecord& decoded) {
  const bool is_integer = std::ranges::find(decoded.integer_headers, header.key) != decoded.integer_headers.end();
  return is_integer ? IntegerOfBytes(header.value) : std::nullopt;
}

struct RecordJsonWriter {
  void Text(std::string_view text) { AppendJsonString(IsUtf8(text) ? std::string(text) : Excerpt(text, text.size()), json); }

  void Bytes(std::optional<std::string_view> bytes) {
    if (!bytes) return void(json += "null");
    size_t size = std::min(bytes->size(), truncate_bytes);
    truncated = truncated || size < bytes->size();
    if (always_base64 || !IsUtf8(*bytes)) return void(json.append(R"({"base64":")").append(ToBase64(bytes->substr(0, size))).append("\"}"));
    while (size < bytes->size() && static_cast<unsigned char>((*bytes)[size]) >> 6 == 2) --size;  // a continuation byte
    AppendJsonString(bytes->substr(0, size), json);
  }

  void Schema(const DecodedPart& decoded, bool is_cut) {
    json.append("{").append(decoded.schema);
    if (!decoded.branches.empty() && !is_cut) json.append(R"(,"branches":{)").append(decoded.branches).append("}");
    json.append(is_cut ? R"(,"truncated":true})" : "}");
  }

  void Part(std::string_view name, std::optional<std::string_view> bytes, const DecodedPart& decoded) {
    const bool is_cut = !decoded.schema.empty() && decoded.json.size() > truncate_bytes;
    json.append(",\"").append(name).append("\":");
    if (decoded.json.empty() || is_cut) Bytes(is_cut ? decoded.json : bytes);
    else json += decoded.json;
    has_integers = has_integers || (!decoded.json.empty() && decoded.schema.empty());
    if (!decoded.schema.empty()) {
      json.append(",\"").append(name).append("_schema\":");
      Schema(decoded, is_cut);
    }
    if (decoded.error.empty()) return;
    json.append(",\"").append(name).append("_error\":");
    Text(decoded.error);
  }

  void Headers(const client::RecordCursor& record, const DecodedRecord& decoded) {
    json += '[';
    for (const client::HeaderView& header : record.Headers()) {
      json += json.back() == '[' ? R"({"key":)" : R"(,{"key":)";
      Text(header.key);
      json += R"(,"value":)";
      const std::optional<int64_t> number = IntegerOfHeader(header, decoded);
      has_integers = has_integers || number;
      if (number) json += std::to_string(*number);
      else Bytes(header.value_is_null ? std::nullopt : std::optional(header.value));
      json += '}';
    }
    json += ']';
  }

  std::string Record(std::string_view topic, int32_t partition, const client::RecordCursor& record, const DecodedRecord& decoded) && {
    json = R"({"topic":)";
    Text(topic);
    json.append(R"(,"partition":)").append(std::to_string(partition)).append(R"(,"offset":)").append(std::to_string(record.offset()));
    json.append(R"(,"timestamp_ms":)").append(std::to_string(record.timestamp_ms()));
    Part("key", record.key(), decoded.key);
    Part("value", record.value(), decoded.value);
    if (record.headers_count() > 0) {
      json += R"(,"headers":)";
      Headers(record, decoded);
    }
    if (has_integers) json += R"(,"integers":true)";
    if (truncated) json.append(R"(,"truncated":true,"value_size":)").append(std::to_string(record.value().value_or("").size()));
    json += '}';
    return EscapeLineSeparators(std::move(json));
  }

  size_t truncate_bytes = SIZE_MAX;
  bool always_base64 = false;
  std::string json = {};
  bool truncated = false;
  bool has_integers = false;
};

// --- Parsing. These functions take valid JSON.

client::Result<std::optional<std::string>> BytesFrom(std::string_view json) {
  if (json == "null") return std::optional<std::string>();
  if (json.front() == '"') return std::optional(DecodeJsonString(json));
  if (JsonItems items(json); json.front() == '{' && items.Next() == "\"base64\"") {
    const std::string_view value = items.Next().value_or("");
    if (value.starts_with('"') && !items.Next()) {
      const std::string text = DecodeJsonString(value);
      auto bytes = FromBase64(text);
      if (!bytes) return Invalid("'" + Excerpt(text) + "' is not base64");
      return std::optional(std::move(*bytes));
    }
  }
  return std::optional(std::string(json));
}

std::optional<int64_t> NumberFrom(std::string_view json, int64_t min, int64_t max) {
  const std::optional<int64_t> number = ParseNumber<int64_t>(json);
  return number >= min && number <= max ? number : std::nullopt;
}

client::Error TakeHeader(std::string_view key, std::string_view value, OwnedRecord* record) {
  auto bytes = BytesFrom(value);
  if (!bytes.ok()) return bytes.error();
  record->headers.emplace_back(DecodeJsonString(key), *std::move(bytes));
  return {};
}

// {"key":..,"value":..}
client::Error TakeHeaderObject(std::string_view json, OwnedRecord* record) {
  std::string_view key;
  std::string_view value = R"("")";
  for (JsonItems fields(json.front() == '{' ? json : "{}"); const auto name = fields.Next();) {
    const std::string_view field = fields.Next().value_or("");
    if (name == "\"key\"" && field.starts_with('"')) key = field;
    if (name == "\"value\"") value = field;
  }
  return key.empty() ? Invalid("a header needs a key that is a string") : TakeHeader(key, value, record);
}

client::Error TakeHeaders(std::string_view json, OwnedRecord* record) {
  // Far above the nodes' limit, which they report themselves. A header takes many times its text in memory.
  constexpr size_t kHeadersMax = 10'000;
  const bool is_object = json.front() == '{';
  if (!is_object && json.front() != '[') return Invalid("headers are an object, or an array of {\"key\",\"value\"}");
  size_t count = 0;
  for (JsonItems items(json); items.Next();) ++count;
  if (is_object) count /= 2;
  if (count > kHeadersMax) return Invalid("the record has too many headers: " + std::to_string(count));
  for (JsonItems items(json); const auto item = items.Next();) {
    client::Error error = is_object ? TakeHeader(*item, items.Next().value_or(""), record) : TakeHeaderObject(*item, record);
    if (!error.ok()) return error;
  }
  return {};
}

// key_schema, value_schema, key_error or value_error. Decoded JSON must be encoded again, and raw bytes must not.
client::Error TakeDecodingNote(const std::string& name, std::string_view json, JsonParts to_encode, OwnedRecord* record,
                               JsonParts* decoded) {
  const bool of_key = name.starts_with("key");
  const bool encodes = of_key ? to_encode.key : to_encode.value;
  if (name.ends_with("_error")) return encodes ? Invalid("it has " + name + ", so it is not decoded JSON") : client::Error();
  if (!encodes) return Invalid("it has " + name + ", so it was decoded; name a " + (of_key ? "key subject" : "subject") + " to encode it");
  (of_key ? decoded->key : decoded->value) = true;
  DecodingNotes& notes = of_key ? record->key_notes : record->value_notes;
  for (JsonItems fields(json.front() == '{' ? json : "{}"); const auto member = fields.Next();) {
    const std::string_view field = fields.Next().value_or("");
    if (member == "\"message\"" && field.starts_with('"')) notes.message = DecodeJsonString(field);
    if (member == "\"branches\"" && field.starts_with('{')) notes.branches = field;
  }
  return {};
}

// As seconds these are the years 1973 to 2286. As milliseconds they are January to April 1970.
bool LooksLikeSeconds(int64_t timestamp) { return timestamp >= 100'000'000 && timestamp < 10'000'000'000; }

// OK if the line is one JSON object. An error says what to do about it.
client::Error CheckJsonObject(std::string_view line) {
  if (!IsUtf8(line)) {
    size_t good = 0;
    while (good < line.size() && static_cast<unsigned char>(line[good]) < 0x80) ++good;
    return Invalid("not in UTF-8, as JSON has to be; save the file as UTF-8, or convert it, such as with iconv -f WINDOWS-1252 -t UTF-8: " +
                   Excerpt(line.substr(good > 20 ? good - 20 : 0)));
  }
  const size_t first = line.find_first_not_of(kJsonSpace);
  if (first != std::string_view::npos && line[first] == '[') {
    return Invalid("a JSON array, where each line is an object; jq -c '.[]' makes lines of an array: " + Excerpt(line));
  }
  if (first == std::string_view::npos || line[first] != '{') return Invalid("not a JSON object: " + Excerpt(line));
  const std::optional<JsonError> error = FindJsonError(line);
  if (!error) return {};
  if (error->number_too_large) {
    return Invalid("a number in it is larger than any that JSON libraries read; write it as a string: " + Excerpt(line));
  }
  if (error->position == line.size()) {
    return Invalid("the JSON object does not end on its line; jq -c . puts each object on a line: " + Excerpt(line));
  }
  return Invalid("invalid JSON from character " + std::to_string(error->position + 1) + " on: " + Excerpt(line.substr(error->position)));
}

}  // namespace

std::optional<int64_t> IntegerOfBytes(std::string_view bytes) {
  if (bytes.size() > 8 || !std::has_single_bit(bytes.size())) return std::nullopt;
  uint64_t number = (bytes.front() & 0x80) != 0 ? UINT64_MAX : 0;
  for (const char byte : bytes) number = number << 8U | static_cast<unsigned char>(byte);
  return static_cast<int64_t>(number);
}

client::Result<RecordFormat> RecordFormat::Parse(std::string_view text) {
  constexpr std::string_view kVerbs = "tpokvhdsS";
  RecordFormat format;
  std::string literal;
  const auto end_literal = [&] {
    if (!literal.empty()) format.pieces_.push_back({.text = Unescape(std::exchange(literal, {}))});
  };
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '%') {
      literal += text[i];
      continue;
    }
    const char verb = i + 1 < text.size() ? text[++i] : '\0';
    if (verb == '%') {
      literal += '%';
    } else if (verb != '\0' && kVerbs.find(verb) != std::string_view::npos) {
      end_literal();
      format.pieces_.push_back({.verb = verb});
    } else {
      return Invalid(std::string("the format has %") + verb + "; there are %t %p %o %k %v %h %d %s %S and %%");
    }
  }
  end_literal();
  return format;
}

bool RecordFormat::shows_subject() const { return std::ranges::count(pieces_, 'S', &Piece::verb) > 0; }

void RecordFormat::Print(std::ostream& out, std::string_view topic, int32_t partition, const client::RecordCursor& record,
                         const DecodedRecord& decoded) const {
  for (const Piece& piece : pieces_) {
    switch (piece.verb) {
      case 't': out << topic; break;
      case 'p': out << partition; break;
      case 'o': out << record.offset(); break;
      case 'k': out << (decoded.key.json.empty() ? record.key().value_or("") : decoded.key.json); break;
      case 'v': out << (decoded.value.json.empty() ? record.value().value_or("") : decoded.value.json); break;
      case 'S': out << decoded.value.subject; break;
      case 'd': out << TimeText(record.timestamp_ms()); break;
      case 's': out << record.value().value_or("").size(); break;
      case 'h': {
        const char* comma = "";
        for (const client::HeaderView& header : record.Headers()) {
          out << comma << header.key;
          if (const std::optional<int64_t> number = IntegerOfHeader(header, decoded)) out << "=" << *number;
          else if (!header.value_is_null) out << "=" << header.value;
          comma = ",";
        }
        break;
      }
      default: out << piece.text;
    }
  }
}

std::string RecordJson(std::string_view topic, int32_t partition, const client::RecordCursor& record, size_t truncate_bytes,
                       const DecodedRecord& decoded) {
  return RecordJsonWriter{.truncate_bytes = truncate_bytes}.Record(topic, partition, record, decoded);
}

std::string Base64RecordJson(std::string_view topic, int32_t partition, const client::RecordCursor& record, const DecodedRecord& decoded) {
  return RecordJsonWriter{.always_base64 = true}.Record(topic, partition, record, decoded);
}

std::string HeadersJson(const client::RecordCursor& record) {
  RecordJsonWriter writer;
  writer.Headers(record, {});
  return writer.json;
}

std::optional<std::string> SchemaJson(const DecodedPart& decoded) {
  if (decoded.schema.empty()) return std::nullopt;
  RecordJsonWriter writer;
  writer.Schema(decoded, /*is_cut=*/false);
  return writer.json;
}

client::Result<OwnedRecord> ParseRecordJson(std::string_view line, JsonParts to_encode) {
  if (client::Error error = CheckJsonObject(line); !error.ok()) return error;
  OwnedRecord record;
  JsonParts decoded;
  bool has_offset = false;
  for (JsonItems items(line); const auto quoted_name = items.Next();) {
    const std::string name = DecodeJsonString(*quoted_name);
    const std::string_view field = items.Next().value_or("");
    if (name == "key" || name == "value") {
      const bool stays_json = (name == "key" ? to_encode.key : to_encode.value) && field != "null";
      auto bytes = stays_json ? std::optional(std::string(field)) : BytesFrom(field);
      if (!bytes.ok()) return bytes.error();
      (name == "key" ? record.key : record.value) = *std::move(bytes);
    } else if (name == "key_schema" || name == "value_schema" || name == "key_error" || name == "value_error") {
      if (client::Error error = TakeDecodingNote(name, field, to_encode, &record, &decoded); !error.ok()) return error;
    } else if (name == "headers") {
      record.headers.clear();
      if (client::Error error = TakeHeaders(field, &record); !error.ok()) return error;
    } else if (name == "timestamp_ms" || name == "partition") {
      const bool is_time = name == "timestamp_ms";
      const auto number = is_time ? NumberFrom(field, std::numeric_limits<int64_t>::min(), std::numeric_limits<int64_t>::max())
                                  : NumberFrom(field, 0, std::numeric_limits<int32_t>::max());
      if (!number) {
        return Invalid(name + " is not a whole number" + (is_time ? "" : " from 0 to 2147483647") + ": " + Excerpt(field));
      }
      if (is_time) record.timestamp_ms = *number;
      else record.partition = static_cast<int32_t>(*number);
    } else if (name == "integers") {
      return Invalid("its key or headers are shown as integers, which loses their size; consume it without that option");
    } else if (name == "offset") {
      has_offset = true;
    } else if (name != "topic") {
      return Invalid("unknown field '" + Excerpt(name) + "'; there are key, value, headers, timestamp_ms and partition");
    }
  }
  // An encoded null is no tombstone.
  if (decoded.key && !record.key) record.key = "null";
  if (decoded.value && !record.value) record.value = "null";
  // A line with an offset is the copy of a stored record, whose timestamp may be anything.
  if (const int64_t timestamp = record.timestamp_ms.value_or(0); !has_offset && LooksLikeSeconds(timestamp)) {
    return Invalid("timestamp_ms " + WrongTime(std::to_string(timestamp)));
  }
  return record;
}

}  // namespace flotilla::cli
