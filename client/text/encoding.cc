#include "client/text/encoding.h"

#include <array>

namespace flotilla::cli {

void AppendUtf8(uint32_t code_point, std::string& out) {
  const auto put = [&out](uint32_t byte) { out.push_back(static_cast<char>(byte)); };
  if (code_point < 0x80) return put(code_point);
  if (code_point < 0x800) {
    put(0xc0 | code_point >> 6);
  } else {
    if (code_point < 0x10000) {
      put(0xe0 | code_point >> 12);
    } else {
      put(0xf0 | code_point >> 18);
      put(0x80 | (code_point >> 12 & 0x3f));
    }
    put(0x80 | (code_point >> 6 & 0x3f));
  }
  put(0x80 | (code_point & 0x3f));
}

size_t AppendFromUtf16(std::string_view bytes, bool big_endian, std::string& out) {
  const size_t high = big_endian ? 0 : 1;
  const auto unit = [&](size_t at) {
    return static_cast<uint32_t>(static_cast<unsigned char>(bytes[at + high]) << 8 | static_cast<unsigned char>(bytes[at + 1 - high]));
  };
  size_t at = 0;
  while (at + 2 <= bytes.size()) {
    uint32_t point = unit(at);
    size_t size = 2;
    if (point >> 10 == 0xd800 >> 10) {  // a high surrogate
      if (at + 4 > bytes.size()) break;
      const uint32_t second = unit(at + 2);
      if (second >> 10 == 0xdc00 >> 10) {
        point = 0x10000 + ((point & 0x3ff) << 10 | (second & 0x3ff));
        size = 4;
      }
    }
    AppendUtf8(point, out);
    at += size;
  }
  return at;
}

void AppendFromWindows1252(std::string_view bytes, std::string& out) {
  // The code points of 0x80 to 0x9f. Every other byte is its own code point.
  constexpr std::u16string_view kCodePoints =
      u"\x20ac\x81\x201a\x192\x201e\x2026\x2020\x2021\x2c6\x2030\x160\x2039\x152\x8d\x17d\x8f"
      u"\x90\x2018\x2019\x201c\x201d\x2022\x2013\x2014\x2dc\x2122\x161\x203a\x153\x9d\x17e\x178";
  static_assert(kCodePoints.size() == 32);
  for (const char c : bytes) {
    const uint32_t byte = static_cast<unsigned char>(c);
    AppendUtf8(byte >= 0x80 && byte < 0xa0 ? uint32_t{kCodePoints[byte - 0x80]} : byte, out);
  }
}

std::string CompressionProblem(std::string_view head) {
  struct Format {
    std::string_view magic;
    std::string_view name;
    std::string_view command;
  };
  constexpr auto kFormats = std::to_array<Format>({{"\x1f\x8b", "gzip", "gzip -dc"},
                                                   {"\x28\xb5\x2f\xfd", "zstd", "zstd -dc"},
                                                   {"\xfd\x37zXZ", "xz", "xz -dc"},
                                                   {"\x04\x22\x4d\x18", "lz4", "lz4 -dc"},
                                                   {"PK\x03\x04", "zip", "unzip -p"},
                                                   {"BZh", "bzip2", "bzip2 -dc"}});
  for (const Format& format : kFormats) {
    if (!head.starts_with(format.magic)) continue;
    // Text can begin with "BZh" too, so the magic number of the first block is checked.
    if (format.name == "bzip2" && head.substr(0, kMagicBytesMax).find("1AY&SY") != 4) break;
    return "compressed with " + std::string(format.name) + "; decompress it first, such as with " + std::string(format.command);
  }
  return "";
}

}  // namespace flotilla::cli
