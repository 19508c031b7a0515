#include "client/text/json_text.h"

#include <array>
#include <cmath>
#include <cstdint>
#include <cstdlib>
#include <utility>
#include <vector>

#include "client/text/encoding.h"
#include "storage/base/text.h"

namespace flotilla::cli {
namespace {

constexpr std::string_view kEscapeLetters = "\"\\/bfnrt";
constexpr std::string_view kEscapedCharacters = "\"\\/\b\f\n\r\t";

bool IsJsonSpace(char c) { return c == ' ' || c == '\t' || c == '\r' || c == '\n'; }

// The code unit of the \uXXXX that `text` begins with.
std::optional<uint32_t> CodeUnitOf(std::string_view text) {
  if (text.size() < 6 || !text.starts_with("\\u")) return std::nullopt;
  return ParseNumber<uint32_t>(text.substr(2, 4), 16);
}

// A method that returns false leaves the position at the error.
class JsonValidator {
 public:
  explicit JsonValidator(std::string_view text) : text_(text) {}

  std::optional<JsonError> Run() {
    bool valid = Value();
    while (valid && !in_object_.empty()) {
      if (Punctuation(in_object_.back() ? '}' : ']')) in_object_.pop_back();
      else valid = Punctuation(',') && (!in_object_.back() || Name()) && Value();
    }
    if (valid) SkipSpace();
    if (valid && at_ == text_.size()) return std::nullopt;
    return JsonError{.position = at_, .number_too_large = number_too_large_};
  }

 private:
  // Enters arrays and objects until it has read a scalar or an empty one.
  bool Value() {
    while (true) {
      const bool object = Punctuation('{');
      if (!object && !Take('[')) return Scalar();
      if (Punctuation(object ? '}' : ']')) return true;
      in_object_.push_back(object);
      if (object && !Name()) return false;
    }
  }

  bool Name() { return Punctuation('"') && RestOfString() && Punctuation(':'); }

  bool Scalar() {
    if (Take('"')) return RestOfString();
    for (const std::string_view literal : {"true", "false", "null"}) {
      if (!text_.substr(at_).starts_with(literal)) continue;
      at_ += literal.size();
      return true;
    }
    return Number();
  }

  bool RestOfString() {
    while (at_ < text_.size() && static_cast<unsigned char>(text_[at_]) >= 0x20) {
      if (Take('"')) return true;
      size_t size = 1;
      if (text_[at_] == '\\') {
        std::string unused;
        size = AppendJsonEscape(text_.substr(at_), unused);
      }
      if (size == 0) return false;
      at_ += size;
    }
    return false;
  }

  bool Number() {
    constexpr size_t kDoubleDigitsMax = 308;
    const size_t start = at_;
    Take('-');
    if (!Take('0') && !Digits()) return false;
    if (Take('.') && !Digits()) return false;
    const bool has_exponent = Take('e') || Take('E');
    if (has_exponent && !Take('+')) Take('-');
    if (has_exponent && !Digits()) return false;
    if (!has_exponent && at_ - start <= kDoubleDigitsMax) return true;
    number_too_large_ = std::isinf(std::strtod(std::string(text_.substr(start, at_ - start)).c_str(), nullptr));
    return !number_too_large_;
  }

  bool Digits() {
    const size_t start = at_;
    while (at_ < text_.size() && text_[at_] >= '0' && text_[at_] <= '9') ++at_;
    return at_ > start;
  }

  bool Punctuation(char c) {
    SkipSpace();
    return Take(c);
  }

  bool Take(char c) {
    if (at_ == text_.size() || text_[at_] != c) return false;
    ++at_;
    return true;
  }

  void SkipSpace() {
    while (at_ < text_.size() && IsJsonSpace(text_[at_])) ++at_;
  }

  const std::string_view text_;
  size_t at_ = 0;
  // For each open array or object.
  std::vector<bool> in_object_;
  bool number_too_large_ = false;
};

// The size of the value that `json` begins with.
size_t SizeOfValue(std::string_view json) {
  size_t depth = 0;
  bool in_string = false;
  for (size_t i = 0; i < json.size(); ++i) {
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
        if (depth == 0 && (c == ',' || IsJsonSpace(c))) return i;
    }
  }
  return json.size();
}

}  // namespace

std::optional<JsonError> FindJsonError(std::string_view text) { return JsonValidator(text).Run(); }

std::optional<std::string_view> JsonItems::Next() {
  while (rest_.front() == ',' || rest_.front() == ':' || IsJsonSpace(rest_.front())) rest_.remove_prefix(1);
  const std::string_view item = rest_.substr(0, SizeOfValue(rest_));
  rest_.remove_prefix(item.size());
  return item.empty() ? std::nullopt : std::optional(item);
}

void AppendJsonString(std::string_view text, std::string& json) {
  json += '"';
  size_t copied = 0;
  for (size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (static_cast<unsigned char>(c) >= 0x20 && c != '"' && c != '\\') continue;
    json.append(text, copied, i - copied).append(1, '\\');
    copied = i + 1;
    const size_t index = kEscapedCharacters.find(c);
    json += index == std::string_view::npos ? "u00" + ToHex(c) : std::string(1, kEscapeLetters[index]);
  }
  json.append(text, copied).append(1, '"');
}

std::string DecodeJsonString(std::string_view json) {
  std::string_view rest = json.substr(1, json.size() - 2);
  std::string text;
  text.reserve(rest.size());
  for (size_t escape = rest.find('\\'); escape != std::string_view::npos; escape = rest.find('\\')) {
    text.append(rest.substr(0, escape));
    rest.remove_prefix(escape + AppendJsonEscape(rest.substr(escape), text));
  }
  text.append(rest);
  return text;
}

size_t AppendJsonEscape(std::string_view text, std::string& out) {
  if (text.size() < 2) return 0;
  if (const size_t index = kEscapeLetters.find(text[1]); index != std::string_view::npos) {
    out += kEscapedCharacters[index];
    return 2;
  }
  const std::optional<uint32_t> unit = CodeUnitOf(text);
  if (!unit) return 0;
  if (*unit < 0xd800 || *unit > 0xdfff) {
    AppendUtf8(*unit, out);
    return 6;
  }
  const uint32_t low = CodeUnitOf(text.substr(6)).value_or(0);
  if (*unit >= 0xdc00 || low < 0xdc00 || low > 0xdfff) return 0;
  AppendUtf8(0x10000 + ((*unit & 0x3ff) << 10 | (low & 0x3ff)), out);
  return 12;
}

std::string EscapeLineSeparators(std::string json) {
  constexpr auto kEscapes = std::to_array<std::pair<std::string_view, std::string_view>>(
      {{"\xc2\x85", "\\u0085"}, {"\xe2\x80\xa8", "\\u2028"}, {"\xe2\x80\xa9", "\\u2029"}});
  for (const auto& [character, escape] : kEscapes) {
    std::string escaped;
    size_t done = 0;
    for (size_t at = json.find(character); at != std::string::npos; at = json.find(character, done)) {
      escaped.append(json, done, at - done).append(escape);
      done = at + character.size();
    }
    if (done > 0) json = std::move(escaped.append(json, done));
  }
  return json;
}

}  // namespace flotilla::cli
