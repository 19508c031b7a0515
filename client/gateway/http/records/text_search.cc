#include "client/gateway/http/records/text_search.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "client/text/json_text.h"

namespace flotilla::gateway::web {
namespace {

// memmem takes linear time for any input; std::string::find does not.
bool ContainsBytes(std::string_view bytes, std::string_view part) {
  return memmem(bytes.data(), bytes.size(), part.data(), part.size()) != nullptr;
}

std::string FoldCase(std::string text) {
  for (char& c : text) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  return text;
}

bool LooksLikeJson(std::string_view bytes) {
  if (bytes.starts_with("\xef\xbb\xbf")) bytes.remove_prefix(3);
  const size_t first = bytes.find_first_not_of(cli::kJsonSpace);
  return first != std::string_view::npos && (bytes[first] == '{' || bytes[first] == '[' || bytes[first] == '"');
}

// A byte that UTF-8 never uses, so that punctuation between tokens differs from the same character in a string. 0: `c` is no punctuation.
char PunctuationMarker(char c) {
  switch (c) {
    case '{': return '\xf8';
    case '}': return '\xf9';
    case '[': return '\xfa';
    case ']': return '\xfb';
    case ':': return '\xfc';
    case ',': return '\xfd';
    default: return 0;
  }
}

// The normal form of any fragment of JSON: in lower case, with decoded strings, and with markers for punctuation and its whitespace.
std::string NormalizeJson(std::string_view json, bool in_string) {
  std::string normal;
  normal.reserve(json.size());
  for (size_t i = 0; i < json.size();) {
    const char c = json[i];
    const size_t escape_size = in_string && c == '\\' ? cli::AppendJsonEscape(json.substr(i), normal) : 0;
    const char marker = in_string ? '\0' : PunctuationMarker(c);
    if (escape_size > 0) {
      i += escape_size;
    } else if (marker != 0) {
      normal.erase(normal.find_last_not_of(cli::kJsonSpace) + 1);
      normal += marker;
      i = json.find_first_not_of(cli::kJsonSpace, i + 1);
    } else {
      if (c == '"') in_string = !in_string;
      normal += c;
      ++i;
    }
  }
  return FoldCase(std::move(normal));
}

}  // namespace

TextSearch::TextSearch(std::string_view text) : text_(FoldCase(std::string(text))) {
  for (const bool in_string : {true, false}) {
    std::string form = NormalizeJson(text, in_string);
    if (form != text_) json_forms_.push_back(std::move(form));
  }
}

bool TextSearch::Matches(std::string_view bytes) const {
  if (bytes.size() >= text_.size() && ContainsBytes(FoldCase(std::string(bytes)), text_)) return true;
  const bool may_differ = !json_forms_.empty() || bytes.contains('\\');
  if (!may_differ || !LooksLikeJson(bytes)) return false;
  const std::string normal = NormalizeJson(bytes, /*in_string=*/false);
  return ContainsBytes(normal, text_) ||
         std::ranges::any_of(json_forms_, [&normal](const std::string& form) { return ContainsBytes(normal, form); });
}

}  // namespace flotilla::gateway::web
