// Numbers and bytes as text.
#pragma once

#include <algorithm>
#include <charconv>
#include <numeric>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace flotilla {

// Nothing unless all of `text` is one number that fits.
template <typename Integer>
std::optional<Integer> ParseNumber(std::string_view text, int base = 10) {
  Integer number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number, base);
  return error == std::errc() && end == text.data() + text.size() ? std::optional(number) : std::nullopt;
}

// Two lower-case digits for each byte.
inline std::string ToHex(std::string_view bytes) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string text;
  for (const unsigned char byte : bytes) text += {kDigits[byte >> 4U], kDigits[byte & 15U]};
  return text;
}
inline std::string ToHex(char byte) { return ToHex(std::string_view(&byte, 1)); }

inline std::optional<std::string> FromHex(std::string_view text) {
  if (text.size() % 2 != 0) return std::nullopt;
  std::string bytes;
  for (size_t i = 0; i < text.size(); i += 2) {
    const std::optional<unsigned char> byte = ParseNumber<unsigned char>(text.substr(i, 2), 16);
    if (!byte) return std::nullopt;
    bytes += static_cast<char>(*byte);
  }
  return bytes;
}

// Writes \xNN for each byte that is not printable ASCII, or is in `also`.
inline std::string EscapeBytes(std::string_view bytes, std::string_view also = {}) {
  std::string text;
  for (const char c : bytes) text += c >= ' ' && c <= '~' && also.find(c) == std::string_view::npos ? std::string(1, c) : "\\x" + ToHex(c);
  return text;
}

// Writes %XX for each byte that is no ASCII letter or digit, and not in `kept`.
inline std::string PercentEncoded(std::string_view bytes, std::string_view kept = "-._~") {
  constexpr std::string_view kDigits = "0123456789ABCDEF";
  std::string text;
  for (const char c : bytes) {
    const auto byte = static_cast<unsigned char>(c);
    const bool alphanumeric = (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
    if (alphanumeric || kept.find(c) != std::string_view::npos) text += c;
    else text += {'%', kDigits[byte >> 4U], kDigits[byte & 15U]};
  }
  return text;
}

// The Levenshtein distance, for suggestions after a typo.
inline size_t EditDistance(std::string_view a, std::string_view b) {
  std::vector<size_t> row(b.size() + 1);
  std::iota(row.begin(), row.end(), size_t{0});
  for (size_t i = 1; i <= a.size(); ++i) {
    size_t diagonal = std::exchange(row[0], i);
    for (size_t k = 1; k <= b.size(); ++k) {
      const size_t changed = diagonal + (a[i - 1] == b[k - 1] ? 0 : 1);
      diagonal = std::exchange(row[k], std::min({changed, row[k] + 1, row[k - 1] + 1}));
    }
  }
  return row.back();
}

}  // namespace flotilla
