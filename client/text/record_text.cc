#include "client/text/record_text.h"

#include <algorithm>
#include <limits>
#include <nlohmann/json.hpp>
#include <ostream>

#include "client/text/text.h"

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

// --- JSON as it is written. A value that is embedded is stored as its text was, which no parser gives back: numbers would lose
// digits. Everything here takes valid JSON.

constexpr std::string_view kJsonSpace = " \t\r\n";

// Where the value ends that begins at `from`.
size_t EndOfValue(std::string_view json, size_t from) {
  size_t depth = 0;
  bool in_string = false;
  for (size_t i = from; i < json.size(); ++i) {
    const char c = json[i];
    if (in_string) {
      if (c == '\\') ++i;
      in_string = c != '"';
      if (!in_string && depth == 0) return i + 1;
      continue;
    }
    switch (c) {
      case '"': in_string = true; break;
      case '{':
      case '[': ++depth; break;
      case '}':
      case ']':
        if (depth == 0) return i;
        if (--depth == 0) return i + 1;
        break;
      default:
        if (depth == 0 && (c == ',' || c == ':' || kJsonSpace.find(c) != std::string_view::npos)) return i;
    }
  }
  return json.size();
}

// The values in an array, and names and values in turn in an object.
std::vector<std::string_view> ItemsOf(std::string_view json) {
  std::vector<std::string_view> items;
  for (size_t at = json.find_first_of("{[") + 1; at < json.size();) {
    const char c = json[at];
    if (c == '}' || c == ']') break;
    if (c == ',' || c == ':' || kJsonSpace.find(c) != std::string_view::npos) {
      ++at;
      continue;
    }
    const size_t end = EndOfValue(json, at);
    items.push_back(json.substr(at, end - at));
    at = end;
  }
  return items;
}

std::string StringFrom(std::string_view json) {
  if (json.find('\\') == std::string_view::npos) return std::string(json.substr(1, json.size() - 2));
  return Json::parse(json).get<std::string>();
}

client::Result<std::optional<std::string>> BytesFrom(std::string_view json) {
  if (json == "null") return std::optional<std::string>();
  if (json.front() == '"') return std::optional(StringFrom(json));
  if (json.front() == '{') {
    const auto items = ItemsOf(json);
    if (items.size() == 2 && items[0] == "\"base64\"" && items[1].front() == '"') {
      auto bytes = FromBase64(StringFrom(items[1]));
      if (!bytes) return Invalid("'" + Excerpt(StringFrom(items[1])) + "' is not base64");
      return std::optional(std::move(*bytes));
    }
  }
  return std::optional(std::string(json));
}

std::optional<int64_t> NumberFrom(std::string_view text, int64_t min, int64_t max) {
  // Parsing an object takes quadratic time in its keys, and stack in proportion to its depth.
  if (text.front() == '{' || text.front() == '[') return std::nullopt;
  const Json json = Json::parse(text);
  if (!json.is_number_integer()) return std::nullopt;
  if (json.is_number_unsigned() && json.get<uint64_t>() > static_cast<uint64_t>(max)) return std::nullopt;
  const auto number = json.get<int64_t>();
  return min <= number && number <= max ? std::optional(number) : std::nullopt;
}

client::Error TakeHeader(std::string key, std::string_view value, OwnedRecord* record) {
  auto bytes = BytesFrom(value);
  if (!bytes.ok()) return bytes.error();
  record->headers.emplace_back(std::move(key), *std::move(bytes));
  return {};
}

client::Error TakeHeaders(std::string_view json, OwnedRecord* record) {
  if (json.front() != '{' && json.front() != '[') return Invalid("headers are an object, or an array of {\"key\",\"value\"}");
  const auto items = ItemsOf(json);
  // Far above the nodes' limit, which they report themselves. A header takes many times its text in memory.
  constexpr size_t kHeadersMax = 10'000;
  const size_t count = json.front() == '{' ? items.size() / 2 : items.size();
  if (count > kHeadersMax) return Invalid("the record has too many headers: " + std::to_string(count));
  if (json.front() == '{') {
    for (size_t i = 0; i < items.size(); i += 2) {
      if (client::Error error = TakeHeader(StringFrom(items[i]), items[i + 1], record); !error.ok()) return error;
    }
    return {};
  }
  for (const std::string_view header : items) {
    std::optional<std::string> key;
    std::string_view value = R"("")";
    const auto fields = header.front() == '{' ? ItemsOf(header) : std::vector<std::string_view>();
    for (size_t i = 0; i < fields.size(); i += 2) {
      if (fields[i] == "\"key\"" && fields[i + 1].front() == '"') key = StringFrom(fields[i + 1]);
      if (fields[i] == "\"value\"") value = fields[i + 1];
    }
    if (!key) return Invalid("a header needs a key that is a string");
    if (client::Error error = TakeHeader(*std::move(key), value, record); !error.ok()) return error;
  }
  return {};
}

// What is wrong with a line that is no JSON object, and what to do about it.
client::Error NoObject(std::string_view line) {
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
  try {
    [[maybe_unused]] const Json parsed = Json::parse(line);
  } catch (const Json::parse_error& error) {
    if (error.byte > line.size()) {
      return Invalid("the JSON object does not end on its line; jq -c . puts each object on a line: " + Excerpt(line));
    }
    const size_t at = error.byte > 0 ? error.byte - 1 : 0;
    return Invalid("invalid JSON from character " + std::to_string(at + 1) + " on: " + Excerpt(line.substr(at)));
  } catch (const Json::exception&) {
    return Invalid("a number in it is larger than any that JSON libraries read; write it as a string: " + Excerpt(line));
  }
  return Invalid("not a JSON object: " + Excerpt(line));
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
  if (record.headers_count() > 0) {
    json["headers"] = Json::array();
    for (const client::HeaderView& header : record.Headers()) {
      json["headers"].push_back({{"key", std::string(header.key)},
                                 {"value", header.value_is_null ? Json(nullptr) : BytesJson(header.value, truncate_bytes, &truncated)}});
    }
  }
  if (truncated) {
    json["truncated"] = true;
    json["value_size"] = record.value().value_or("").size();
  }
  return json.dump(-1, ' ', false, Json::error_handler_t::replace);
}

client::Result<OwnedRecord> ParseRecordJson(std::string_view line) {
  const size_t first = line.find_first_not_of(kJsonSpace);
  if (first == std::string_view::npos || line[first] != '{' || !Json::accept(line)) return NoObject(line);
  OwnedRecord record;
  const auto items = ItemsOf(line);
  for (size_t i = 0; i < items.size(); i += 2) {
    const std::string name = StringFrom(items[i]);
    const std::string_view field = items[i + 1];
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
    } else if (name != "topic" && name != "offset") {
      return Invalid("unknown field '" + Excerpt(name) + "'; there are key, value, headers, timestamp_ms and partition");
    }
  }
  return record;
}

}  // namespace flotilla::cli
