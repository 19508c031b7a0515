#include "deploy/service/text_form.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

#include "storage/base/text.h"

namespace flotilla::config {
namespace {

constexpr size_t kErrorsMax = 20;
constexpr size_t kIndentationDefault = 2;

// Marks an invalid UTF-8 byte. The value is above all code points.
constexpr char32_t kWrongByte = 0x8000'0000;

bool IsTabOrSpace(char32_t c) { return c == ' ' || c == '\t'; }
// Unicode spaces that YAML does not treat as white space.
bool IsWideSpace(char32_t c) {
  return c == 0xa0 || c == 0x1680 || (c >= 0x2000 && c <= 0x200a) || c == 0x202f || c == 0x205f || c == 0x3000;
}
bool IsInvisible(char32_t c) { return (c >= 0x200b && c <= 0x200d) || c == 0x2060 || c == 0xfeff; }
bool IsBlank(char32_t c) { return IsTabOrSpace(c) || IsWideSpace(c) || IsInvisible(c); }
bool IsTypographicQuote(char32_t c) { return (c >= 0x2018 && c <= 0x201f) || c == 0xab || c == 0xbb || c == 0x2039 || c == 0x203a; }
bool IsOneOf(char32_t c, std::string_view letters) { return c < 0x80 && letters.find(static_cast<char>(c)) != std::string_view::npos; }

void PutUtf8(char32_t c, std::string* out) {
  if (c < 0x80) {
    *out += static_cast<char>(c);
  } else if (c < 0x800) {
    *out += {static_cast<char>(0xc0 | c >> 6), static_cast<char>(0x80 | (c & 0x3f))};
  } else if (c < 0x10000) {
    *out += {static_cast<char>(0xe0 | c >> 12), static_cast<char>(0x80 | (c >> 6 & 0x3f)), static_cast<char>(0x80 | (c & 0x3f))};
  } else {
    *out += {static_cast<char>(0xf0 | c >> 18), static_cast<char>(0x80 | (c >> 12 & 0x3f)), static_cast<char>(0x80 | (c >> 6 & 0x3f)),
             static_cast<char>(0x80 | (c & 0x3f))};
  }
}

// Returns the first code point of `bytes` and its encoded length.
std::pair<char32_t, size_t> TakeUtf8(std::string_view bytes) {
  const auto at = [&](size_t i) { return static_cast<uint8_t>(bytes[i]); };
  const uint8_t head = at(0);
  if (head < 0x80) return {head, 1};
  const size_t size = head >= 0xf0 ? 4 : head >= 0xe0 ? 3 : 2;
  const std::pair<char32_t, size_t> wrong = {kWrongByte | head, 1};
  if (head < 0xc2 || head > 0xf4 || bytes.size() < size) return wrong;
  char32_t c = head & (0x7f >> size);
  for (size_t i = 1; i < size; ++i) {
    if ((at(i) & 0xc0) != 0x80) return wrong;
    c = c << 6 | (at(i) & 0x3f);
  }
  constexpr std::array<char32_t, 5> kSmallest = {0, 0, 0x80, 0x800, 0x10000};
  if (c < kSmallest[size] || c > 0x10ffff || (c >= 0xd800 && c < 0xe000)) return wrong;
  return {c, size};
}

std::u32string FromUtf8(std::string_view bytes) {
  std::u32string letters;
  letters.reserve(bytes.size());
  while (!bytes.empty()) {
    const auto [letter, size] = TakeUtf8(bytes);
    letters += letter;
    bytes.remove_prefix(size);
  }
  return letters;
}

enum class ByteOrder : uint8_t { kLittle, kBig };

// An unpaired surrogate becomes U+FFFD.
std::u32string FromUtf16(std::string_view bytes, ByteOrder order) {
  std::u32string letters;
  const auto unit = [&](size_t i) {
    const char32_t first = static_cast<uint8_t>(bytes[i]);
    const char32_t second = static_cast<uint8_t>(bytes[i + 1]);
    return order == ByteOrder::kLittle ? second << 8 | first : first << 8 | second;
  };
  for (size_t i = 0; i + 1 < bytes.size(); i += 2) {
    char32_t c = unit(i);
    const bool high = c >= 0xd800 && c < 0xdc00;
    const char32_t low = high && i + 3 < bytes.size() ? unit(i + 2) : 0;
    if (low >= 0xdc00 && low < 0xe000) {
      c = 0x10000 + ((c - 0xd800) << 10) + (low - 0xdc00);
      i += 2;
    }
    letters += c >= 0xd800 && c < 0xe000 ? U'\ufffd' : c;
  }
  return letters;
}

// Without a byte-order mark, UTF-16 is detected by the first character, which is ASCII in every configuration.
std::optional<ByteOrder> Utf16Order(std::string_view bytes) {
  if (bytes.starts_with("\xff\xfe")) return ByteOrder::kLittle;
  if (bytes.starts_with("\xfe\xff")) return ByteOrder::kBig;
  if (bytes.size() < 2 || (bytes[0] == '\0') == (bytes[1] == '\0')) return std::nullopt;
  return bytes[1] == '\0' ? ByteOrder::kLittle : ByteOrder::kBig;
}

class Normalizer {
 public:
  PlainText Run(std::string_view bytes) {
    const std::u32string letters = LineEndsOf(Decode(bytes));
    indentation_ = IndentationOf(letters);
    for (size_t begin = 0; begin < letters.size();) {
      const size_t end = std::min(letters.find(U'\n', begin), letters.size());
      ++line_;
      NormalizeLine(std::u32string_view(letters).substr(begin, end - begin));
      if (end < letters.size()) plain_.text += '\n';
      begin = end + 1;
    }
    return std::move(plain_);
  }

 private:
  void Changed(const std::string& what, size_t column = 0) {
    if (std::find(plain_.changed.begin(), plain_.changed.end(), what) != plain_.changed.end()) return;
    if (plain_.changed.empty() && line_ > 0) plain_.first = {.line = line_, .column = static_cast<int>(column) + 1};
    plain_.changed.push_back(what);
  }

  std::u32string Decode(std::string_view bytes) {
    const std::optional<ByteOrder> order = Utf16Order(bytes);
    if (order) Changed("UTF-16");
    std::u32string letters = order ? FromUtf16(bytes, *order) : FromUtf8(bytes);
    if (!letters.starts_with(U'\ufeff')) return letters;
    if (!order) Changed("a byte-order mark");
    return letters.substr(1);
  }

  std::u32string LineEndsOf(const std::u32string& letters) {
    std::u32string out;
    out.reserve(letters.size());
    for (size_t i = 0; i < letters.size(); ++i) {
      if (letters[i] != U'\r') {
        out += letters[i];
        continue;
      }
      Changed("CR line endings");
      if (i + 1 == letters.size() || letters[i + 1] != U'\n') out += U'\n';
    }
    return out;
  }

  // The width of a tab: the smallest indentation of the lines that are indented with spaces.
  static size_t IndentationOf(const std::u32string& letters) {
    size_t smallest = 0;
    for (size_t begin = 0; begin < letters.size();) {
      const size_t end = std::min(letters.find(U'\n', begin), letters.size());
      const size_t text = std::min(letters.find_first_not_of(U' ', begin), end);
      const bool has_text = text < end && letters[text] != U'#' && !IsBlank(letters[text]);
      if (has_text && text > begin && (smallest == 0 || text - begin < smallest)) smallest = text - begin;
      begin = end + 1;
    }
    return smallest == 0 ? kIndentationDefault : smallest;
  }

  void NormalizeLine(std::u32string_view line) {
    if (quote_ == 0 && line.starts_with(U"```")) return Changed("the fences of a code block");
    size_t at = 0;
    while (at < line.size()) {
      if (quote_ != 0) {
        at = PutQuoted(line, at);
      } else if (IsBlank(line[at])) {
        at = PutBlanks(line, at);
      } else if (line[at] == U'#' && (at == 0 || IsBlank(line[at - 1]))) {
        return PutComment(line, at);
      } else if (BeginsValue(line, at) && (line[at] == U'"' || line[at] == U'\'')) {
        quote_ = line[at];
        Put(line[at], at);
        ++at;
      } else if (const size_t close = BeginsValue(line, at) ? ClosingQuote(line, at) : 0; close > 0) {
        Changed("typographic quotes", at);
        plain_.text += '"';
        for (size_t i = at + 1; i < close; ++i) Put(line[i], i);
        plain_.text += '"';
        at = close + 1;
      } else {
        Put(line[at], at);
        ++at;
      }
    }
  }

  // Copies one character or escape sequence of a quoted string, which may span lines.
  size_t PutQuoted(std::u32string_view line, size_t at) {
    const char32_t c = line[at];
    Put(c, at);
    const bool two = at + 1 < line.size() && ((quote_ == U'"' && c == U'\\') || (quote_ == U'\'' && c == U'\'' && line[at + 1] == U'\''));
    if (two) {
      Put(line[at + 1], at + 1);
      return at + 2;
    }
    if (c == quote_) quote_ = 0;
    return at + 1;
  }

  size_t PutBlanks(std::u32string_view line, size_t at) {
    size_t end = at;
    while (end < line.size() && IsBlank(line[end])) ++end;
    const bool separates = at == 0 || end == line.size() || IsOneOf(line[at - 1], ":,[{]}\"'-") || IsOneOf(line[end], "#:,]}") ||
                           IsTypographicQuote(line[at - 1]);
    for (size_t i = at; i < end; ++i) {
      const char32_t c = line[i];
      if (c == U' ' || !separates) {
        Put(c, i);
      } else if (c == U'\t') {
        if (at == 0 && end < line.size()) Changed(std::string(kTabs), i);
        plain_.text.append(at == 0 ? indentation_ : 1, ' ');
      } else {
        Changed(IsInvisible(c) ? "invisible characters" : "no-break spaces", i);
        if (!IsInvisible(c)) plain_.text += ' ';
      }
    }
    return end;
  }

  void PutComment(std::u32string_view line, size_t at) {
    for (; at < line.size(); ++at) {
      if (line[at] < kWrongByte) {
        Put(line[at], at);
        continue;
      }
      Changed("invalid UTF-8 in comments", at);
      plain_.text += '?';
    }
  }

  static bool BeginsValue(std::u32string_view line, size_t at) {
    while (at > 0 && IsBlank(line[at - 1])) --at;
    return at == 0 || IsOneOf(line[at - 1], ":,[{-");
  }

  // Returns the position of the quote that closes the typographic quote at `at`, or 0 if the two do not enclose a value.
  static size_t ClosingQuote(std::u32string_view line, size_t at) {
    if (!IsTypographicQuote(line[at])) return 0;
    for (size_t i = at + 1; i < line.size(); ++i) {
      if (line[i] == U'"' || line[i] == U'\\') return 0;
      if (!IsTypographicQuote(line[i])) continue;
      size_t next = i + 1;
      while (next < line.size() && IsBlank(line[next])) ++next;
      return next == line.size() || IsOneOf(line[next], "#:,]}") ? i : 0;
    }
    return 0;
  }

  void Put(char32_t c, size_t column) {
    if (c < kWrongByte) return PutUtf8(c, &plain_.text);
    if (plain_.errors.size() < kErrorsMax) {
      plain_.errors.push_back({{.line = line_, .column = static_cast<int>(column) + 1},
                               "byte 0x" + ToHex(static_cast<char>(c)) + " is not valid UTF-8; save the file as UTF-8"});
    }
  }

  PlainText plain_;
  size_t indentation_ = kIndentationDefault;
  int line_ = 0;
  char32_t quote_ = 0;  // the quote character of the open string; 0 outside of strings
};

}  // namespace

PlainText ToPlainText(std::string_view bytes) { return Normalizer().Run(bytes); }

}  // namespace flotilla::config
