// Text as people save it, read as what they meant: lines in UTF-8, without the byte-order mark and the CR of Windows line ends,
// also from a file in UTF-16.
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
  // Why `in` ended, as errno has it; 0: not because of an error.
  std::function<int()> error = [] { return 0; };
  std::function<bool()> interrupted = [] { return false; };
};

struct TextOptions {
  // Every byte counts, but for the line feed between lines.
  bool raw = false;
  // JSON begins with ASCII, which shows UTF-16 without a byte-order mark.
  bool json = false;
};

class TextInput {
 public:
  TextInput(TextSource source, const TextOptions& options) : source_(std::move(source)), options_(options) {}

  // The next line, until the next call; absent: there is none. LIMIT_EXCEEDED: longer than any record, the next call goes on
  // behind it. Other errors are final.
  client::Result<std::optional<std::string_view>> Next();
  // All that is left, as it is but for its encoding.
  client::Result<std::string> Rest();

  // Of the line that was returned last, from 1.
  uint64_t line_number() const { return line_number_; }
  // "a.txt: line 7"
  std::string Position() const { return PositionText(source_.name, line_number_); }
  static std::string PositionText(const std::string& name, uint64_t line);

  // The caller left out the last line, because it is blank.
  void CountSkippedBlankLine() { ++blank_lines_; }
  // What was changed, in a sentence. Empty: nothing.
  std::string Changes() const;

 private:
  enum class Encoding { kUnknown, kBytes, kUtf16Little, kUtf16Big };

  // False: nothing more comes.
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
