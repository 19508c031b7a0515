// Reads text as UTF-8 lines. Decodes UTF-16, and strips the byte-order mark and the CR of Windows line endings.
//
//   TextInput input({.in = file, .name = "a.txt"}, {});
//   while (true) {
//     const auto line = input.Next();
//     if (!line.ok()) return line.error();      // "a.txt: line 7: ..."
//     if (!*line) break;
//     Use(**line);
//   }
//   if (!input.Changes().empty()) session.Say(input.Changes());
#pragma once

#include <cstdint>
#include <functional>
#include <istream>
#include <optional>
#include <string>
#include <string_view>

#include "client/cpp/error.h"

namespace flotilla::cli {

struct TextSource {
  std::istream& in;
  std::string name;  // empty: the standard input
  // The errno that ended `in`, or 0.
  std::function<int()> error = [] { return 0; };
  std::function<bool()> interrupted = [] { return false; };
};

struct TextOptions {
  // Keep every byte except the line feed between lines.
  bool raw = false;
  // JSON begins with an ASCII character, so UTF-16 is detected even without a byte-order mark.
  bool json = false;
};

class TextInput {
 public:
  TextInput(TextSource source, const TextOptions& options) : source_(std::move(source)), options_(options) {}

  // The next line, valid until the next call; absent at the end of the input. LIMIT_EXCEEDED: the line is longer than any record, and the
  // next call continues after it. Other errors are final.
  client::Result<std::optional<std::string_view>> Next();
  // The rest of the input, unchanged except for its encoding.
  client::Result<std::string> Rest();

  // Of the line that was returned last, from 1.
  uint64_t line_number() const { return line_number_; }
  // "a.txt: line 7"
  std::string Position() const { return PositionText(source_.name, line_number_); }
  static std::string PositionText(const std::string& name, uint64_t line);

  // The caller skipped the last line because it is blank.
  void CountSkippedBlankLine() { ++blank_lines_; }
  // A sentence that describes how the input was normalized. Empty: it was not.
  std::string Changes() const;

 private:
  enum class Encoding { kUnknown, kBytes, kUtf16Little, kUtf16Big };

  // False: the input has ended.
  bool Fill();
  void FindEncoding(bool more_may_come);
  void Decode();
  client::Error SkipLongLine();
  client::Result<std::optional<std::string_view>> LastLine();
  client::Error ReadError() const;

  const TextSource source_;
  const TextOptions options_;
  Encoding encoding_ = Encoding::kUnknown;
  std::string undecoded_;
  std::string text_;  // decoded, from the last line on
  size_t next_ = 0;   // where the next line begins in it
  bool ended_ = false;
  uint64_t line_number_ = 0;

  bool had_mark_ = false;
  uint64_t windows_lines_ = 0;
  uint64_t blank_lines_ = 0;
  bool unfinished_ = false;
};

}  // namespace flotilla::cli
