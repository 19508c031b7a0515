#include "client/text/record_text.h"

#include <algorithm>
#include <limits>
#include <nlohmann/json.hpp>
#include <ostream>

#include "client/text/json_text.h"
#include "client/text/text.h"
#include "storage/base/text.h"

namespace flotilla::cli {
namespace {

using Json = nlohmann::ordered_json;

client::Error Invalid(std::string message) {
  return client::Error(client::ErrorCode::kInvalidArgument, "USAGE", client::Retry::kNever, std::move(message));
}

// Sets `truncated` if it cuts the bytes.
Json BytesJson(const std::optional<std::string_view>& bytes, size_t truncate_bytes, bool* truncated) {
  if (!bytes) return nullptr;
  size_t size = std::min(bytes->size(), truncate_bytes);
  if (size < bytes->size()) *truncated = true;
  if (!IsUtf8(*bytes)) return {{"base64", ToBase64(bytes->substr(0, size))}};
  while (size < bytes->size() && static_cast<unsigned char>((*bytes)[size]) >> 6 == 2) --size;  // a continuation byte
  return std::string(bytes->substr(0, size));
}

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

Json HeaderArray(const client::RecordCursor& record, size_t truncate_bytes, bool* truncated) {
  Json headers = Json::array();
  for (const client::HeaderView& header : record.Headers()) {
    headers.push_back({{"key", std::string(header.key)},
                       {"value", header.value_is_null ? Json(nullptr) : BytesJson(header.value, truncate_bytes, truncated)}});
  }
  return headers;
}

}  // namespace

client::Result<RecordFormat> RecordFormat::Parse(std::string_view text) {
  constexpr std::string_view kVerbs = "tpokvhds";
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
      return Invalid(std::string("the format has %") + verb + "; there are %t %p %o %k %v %h %d %s and %%");
    }
  }
  end_literal();
  return format;
}

void RecordFormat::Print(std::ostream& out, std::string_view topic, int32_t partition, const client::RecordCursor& record) const {
  for (const Piece& piece : pieces_) {
    switch (piece.verb) {
      case 't': out << topic; break;
      case 'p': out << partition; break;
      case 'o': out << record.offset(); break;
      case 'k': out << record.key().value_or(""); break;
      case 'v': out << record.value().value_or(""); break;
      case 'd': out << TimeText(record.timestamp_ms()); break;
      case 's': out << record.value().value_or("").size(); break;
      case 'h': {
        const char* comma = "";
        for (const client::HeaderView& header : record.Headers()) {
          out << comma << header.key;
          if (!header.value_is_null) out << "=" << header.value;
          comma = ",";
        }
        break;
      }
      default: out << piece.text;
    }
  }
}

std::string RecordJson(std::string_view topic, int32_t partition, const client::RecordCursor& record, size_t truncate_bytes) {
  bool truncated = false;
  Json json = {
      {"topic", std::string(topic)}, {"partition", partition}, {"offset", record.offset()}, {"timestamp_ms", record.timestamp_ms()}};
  json["key"] = BytesJson(record.key(), truncate_bytes, &truncated);
  json["value"] = BytesJson(record.value(), truncate_bytes, &truncated);
  if (record.headers_count() > 0) json["headers"] = HeaderArray(record, truncate_bytes, &truncated);
  if (truncated) {
    json["truncated"] = true;
    json["value_size"] = record.value().value_or("").size();
  }
  return EscapeLineSeparators(json.dump(-1, ' ', false, Json::error_handler_t::replace));
}

std::string HeadersJson(const client::RecordCursor& record) {
  bool truncated = false;
  return HeaderArray(record, SIZE_MAX, &truncated).dump(-1, ' ', false, Json::error_handler_t::replace);
}

client::Result<OwnedRecord> ParseRecordJson(std::string_view line) {
  if (client::Error error = CheckJsonObject(line); !error.ok()) return error;
  OwnedRecord record;
  bool has_offset = false;
  for (JsonItems items(line); const auto quoted_name = items.Next();) {
    const std::string name = DecodeJsonString(*quoted_name);
    const std::string_view field = items.Next().value_or("");
    if (name == "key" || name == "value") {
      auto bytes = BytesFrom(field);
      if (!bytes.ok()) return bytes.error();
      (name == "key" ? record.key : record.value) = *std::move(bytes);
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
    } else if (name == "offset") {
      has_offset = true;
    } else if (name != "topic") {
      return Invalid("unknown field '" + Excerpt(name) + "'; there are key, value, headers, timestamp_ms and partition");
    }
  }
  // A line with an offset is the copy of a stored record, whose timestamp may be anything.
  if (const int64_t timestamp = record.timestamp_ms.value_or(0); !has_offset && LooksLikeSeconds(timestamp)) {
    return Invalid("timestamp_ms " + WrongTime(std::to_string(timestamp)));
  }
  return record;
}

}  // namespace flotilla::cli
