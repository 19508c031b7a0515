// Converts other character encodings to UTF-8, and recognizes compressed files.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace flotilla::cli {

void AppendUtf8(uint32_t code_point, std::string& out);
// Returns how many bytes it has converted; the rest is an incomplete character. An unpaired surrogate becomes invalid UTF-8.
size_t AppendFromUtf16(std::string_view bytes, bool big_endian, std::string& out);
// Windows-1252 includes all printable characters of ISO 8859-1.
void AppendFromWindows1252(std::string_view bytes, std::string& out);

// CompressionProblem examines at most this many bytes.
inline constexpr size_t kMagicBytesMax = 10;
// For a file that begins with `head`: "compressed with gzip; decompress it first, such as with gzip -dc". Empty: it is not compressed.
std::string CompressionProblem(std::string_view head);

}  // namespace flotilla::cli
