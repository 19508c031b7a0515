#include "client/text/text_input.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "client/text/encoding.h"
#include "client/text/text.h"

namespace flotilla::cli {
namespace {

// Twice the largest record, which leaves space for base64 and escapes in JSON.
constexpr size_t kLineBytesMax = size_t{64} << 20;
constexpr size_t kFillBytesMax = size_t{1} << 20;
constexpr size_t kMarkBytesMax = 4;

client::Error TextInputError(std::string message) {
  return client::Error(client::ErrorCode::kInvalidArgument, "USAGE", client::Retry::kNever, std::move(message));
}

}  // namespace

std::string TextInput::PositionText(const std::string& name, uint64_t line) {
  return (name.empty() ? "" : name + ": ") + "line " + std::to_string(line);
}

client::Result<std::optional<std::string_view>> TextInput::Next() {
  size_t end = text_.find('\n', next_);
  while (end == std::string::npos) {
    text_.erase(0, std::exchange(next_, 0));
    if (text_.size() > kLineBytesMax) return SkipLongLine();
    const size_t seen = text_.size();
    if (!Fill()) return LastLine();
    if (const std::string problem = line_number_ == 0 && !options_.raw ? CompressionProblem(text_) : ""; !problem.empty()) {
      return TextInputError((source_.name.empty() ? "the input" : "'" + source_.name + "'") + " is " + problem);
    }
    end = text_.find('\n', seen);
  }
  ++line_number_;
  std::string_view line = std::string_view(text_).substr(next_, end - next_);
  next_ = end + 1;
  if (!options_.raw && line.ends_with('\r')) {
    line.remove_suffix(1);
    ++windows_lines_;
  }
  if (encoding_ > Encoding::kBytes && !IsUtf8(line)) return TextInputError(Position() + ": broken UTF-16; save the file as UTF-8");
  return std::optional(line);
}

client::Result<std::optional<std::string_view>> TextInput::LastLine() {
  if (source_.error() != 0) return ReadError();
  if (text_.empty()) return std::optional<std::string_view>();
  ++line_number_;
  next_ = text_.size();
  if (source_.interrupted()) {
    unfinished_ = true;
    return std::optional<std::string_view>();
  }
  if (encoding_ > Encoding::kBytes && !IsUtf8(text_)) return TextInputError(Position() + ": broken UTF-16; save the file as UTF-8");
  if (!options_.raw && line_number_ == 1 && text_.contains('\r') && text_.find('\r') + 1 < text_.size()) {
    return TextInputError(Position() + ": its lines end with CR alone, as old Macs wrote them; write them anew with tr '\\r' '\\n'" +
                          (options_.json ? "" : ", or take all as one record with --raw"));
  }
  return std::optional(std::string_view(text_));
}

client::Error TextInput::SkipLongLine() {
  ++line_number_;
  size_t size = 0;
  size_t end = std::string::npos;
  do {
    size += text_.size();
    text_.clear();
    if (!Fill()) break;
    end = text_.find('\n');
  } while (end == std::string::npos);
  next_ = end == std::string::npos ? text_.size() : end + 1;
  size += next_;
  return client::Error(client::ErrorCode::kInvalidArgument, client::reasons::kLimitExceeded, client::Retry::kNever,
                       "a line of " + std::to_string(size) + " bytes is longer than any record");
}

client::Result<std::string> TextInput::Rest() {
  while (Fill()) {
    if (text_.size() > kLineBytesMax)
      return TextInputError("more than " + std::to_string(kLineBytesMax) + " bytes; no request is that long");
  }
  if (source_.error() != 0) return ReadError();
  return text_.substr(std::exchange(next_, text_.size()));
}

client::Error TextInput::ReadError() const {
  return TextInputError("cannot read " + (source_.name.empty() ? "the standard input" : "'" + source_.name + "'") + ": " +
                        std::strerror(source_.error()));
}

std::string TextInput::Changes() const {
  std::string text;
  const auto add = [&text](const std::string& what) { text += (text.empty() ? "" : ", ") + what; };
  if (had_mark_ && encoding_ == Encoding::kBytes) add("the byte-order mark");
  if (windows_lines_ > 0) add("the CR at the end of " + std::to_string(windows_lines_) + (windows_lines_ == 1 ? " line" : " lines"));
  if (blank_lines_ > 0) add(std::to_string(blank_lines_) + (blank_lines_ == 1 ? " blank line" : " blank lines"));
  if (!text.empty()) text = "left out " + text;
  if (encoding_ > Encoding::kBytes) text = "read as UTF-16" + (text.empty() ? "" : "; " + text);
  if (!text.empty() && !options_.json) text += "; --raw keeps every byte";
  if (unfinished_) {
    text += (text.empty() ? "" : "; ") + std::string("line ") + std::to_string(line_number_) + " was not finished, and not sent";
  }
  if (text.empty()) return text;
  return (source_.name.empty() ? "" : source_.name + ": ") + text;
}

bool TextInput::Fill() {
  if (ended_) return false;
  if (source_.in.peek() == std::istream::traits_type::eof()) {
    ended_ = true;
    const size_t before = text_.size();
    FindEncoding(/*more_may_come=*/false);
    if (encoding_ > Encoding::kBytes && !undecoded_.empty()) text_ += '\xff';  // a truncated character becomes invalid UTF-8
    return text_.size() > before;
  }
  // Read only the available bytes: more may arrive much later.
  const auto available = static_cast<size_t>(std::max<std::streamsize>(source_.in.rdbuf()->in_avail(), 1));
  const size_t there = std::min(available, kFillBytesMax);
  // A long line that grew by doubling would leave as much again behind in freed buffers.
  if (text_.size() >= kFillBytesMax) text_.reserve(std::min(text_.size() + available, kLineBytesMax));
  const size_t before = undecoded_.size();
  undecoded_.resize(before + there);
  source_.in.read(undecoded_.data() + before, static_cast<std::streamsize>(there));
  if (encoding_ == Encoding::kUnknown) FindEncoding(/*more_may_come=*/true);
  else Decode();
  return true;
}

void TextInput::FindEncoding(bool more_may_come) {
  if (encoding_ != Encoding::kUnknown) return;
  const std::string_view head = options_.raw ? std::string_view() : std::string_view(undecoded_);  // raw input has no byte order mark
  const bool may_be_marked = !head.empty() && (options_.json || head[0] == '\xef' || head[0] == '\xfe' || head[0] == '\xff');
  if (more_may_come && may_be_marked && head.size() < kMarkBytesMax && !head.contains('\n')) return;
  const auto begin = [&](Encoding encoding, size_t mark_bytes) {
    encoding_ = encoding;
    had_mark_ = mark_bytes > 0;
    undecoded_.erase(0, mark_bytes);
  };
  using namespace std::string_view_literals;
  if (head.starts_with("\xef\xbb\xbf")) begin(Encoding::kBytes, 3);
  else if (head.starts_with("\xff\xfe")) begin(Encoding::kUtf16Little, 2);
  else if (head.starts_with("\xfe\xff")) begin(Encoding::kUtf16Big, 2);
  else if (options_.json && head.starts_with("{\0"sv)) begin(Encoding::kUtf16Little, 0);
  else if (options_.json && head.starts_with("\0{"sv)) begin(Encoding::kUtf16Big, 0);
  else begin(Encoding::kBytes, 0);
  if (encoding_ == Encoding::kUtf16Little && undecoded_.starts_with("\0\0"sv)) text_ += '\xff';  // UTF-32, refused with its first line
  Decode();
}

void TextInput::Decode() {
  if (encoding_ == Encoding::kBytes) {
    text_ += undecoded_;
    undecoded_.clear();
    return;
  }
  // An unpaired surrogate becomes invalid UTF-8, which is reported with its line.
  undecoded_.erase(0, AppendFromUtf16(undecoded_, encoding_ == Encoding::kUtf16Big, text_));
}

}  // namespace flotilla::cli
