// Where the bytes of a record lie in a file of RocksDB's WAL. Pure.
//
// A file is made of blocks. A record is cut at their ends, and each piece has a header:
//
//   |...hAAAAAAAA|hAAAAAAAAAAA|hAAAhBBBBBB0|hCC
//                                         ^ too little space for a header: zeros
#pragma once

#include <cstdint>

namespace flotilla::storage {

inline constexpr uint64_t kWalBlockBytes = 32768;
inline constexpr uint64_t kWalHeaderBytes = 7;

constexpr uint64_t LeftInWalBlock(uint64_t offset) { return kWalBlockBytes - offset % kWalBlockBytes; }

// The offset of the first byte of a record that is appended to a file of this size.
constexpr uint64_t WalRecordStart(uint64_t file_bytes) {
  const uint64_t left = LeftInWalBlock(file_bytes);
  return file_bytes + (left <= kWalHeaderBytes ? left : 0) + kWalHeaderBytes;
}

// The offset of the byte that comes `bytes` after the one at `offset` in its record.
constexpr uint64_t WalAdvance(uint64_t offset, uint64_t bytes) {
  const uint64_t left = LeftInWalBlock(offset);
  const uint64_t headers = bytes < left ? 0 : 1 + (bytes - left) / (kWalBlockBytes - kWalHeaderBytes);
  return offset + bytes + headers * kWalHeaderBytes;
}

// The offset just after `bytes` record bytes that start at `offset`. `bytes` is at least 1.
constexpr uint64_t WalEnd(uint64_t offset, uint64_t bytes) { return WalAdvance(offset, bytes - 1) + 1; }

// A byte of the WAL.
struct WalPosition {
  uint64_t file = 0;
  uint64_t offset = 0;
  bool operator==(const WalPosition&) const = default;
};

}  // namespace flotilla::storage
