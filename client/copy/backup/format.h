// The names and bytes of a backup's files. manifest.proto has the grammar. Every decoding error is BACKUP_DAMAGED, and names the file.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "client/copy/backup/manifest.pb.h"
#include "client/copy/chunk.h"

namespace flotilla::copy {

using backup::v1::BlockRef;
using backup::v1::Manifest;

inline constexpr uint32_t kBackupFormat = 1;
inline constexpr std::string_view kDataFileMagic = "flotdat1";
inline constexpr char kManifestFolder[] = "manifests/";
inline constexpr char kDataFolder[] = "data/";

// Blocks and files are closed at these sizes. A block is large enough to compress well, and a file is one request to S3.
inline constexpr size_t kBackupBlockBytes = size_t{1} << 20;
inline constexpr size_t kBackupFileBytes = size_t{16} << 20;
// What a reader allocates at most. A block ends with a whole batch, and a file with a whole block.
inline constexpr size_t kBackupBlockBytesMax = size_t{128} << 20;
inline constexpr size_t kBackupFileBytesMax = kBackupFileBytes + kBackupBlockBytesMax;
// About 50 bytes for each block, so this is enough for 20 TiB of records.
inline constexpr size_t kManifestBytesMax = size_t{1} << 30;

// "20260131t120000z-0a1b2c3d"
std::string MakeBackupId(int64_t time_ms, uint32_t random);
bool IsBackupId(std::string_view text);

std::string ManifestName(const std::string& id);
std::optional<std::string> IdOfManifestName(std::string_view name);
std::string DataFileName(const backup::v1::File& file);
std::optional<std::string> IdOfDataFileName(std::string_view name);

// LIMIT_EXCEEDED.
Result<Bytes> EncodeManifest(const Manifest& manifest);
// Also checks every index and range, so that users of the result need not.
Result<Manifest> DecodeManifest(const std::string& id, const Bytes& content);

// Appends the block to `file`. Sets the position, sizes and checksum of `block`.
void EncodeBlock(const google::protobuf::MessageLite& message, std::string* file, BlockRef* block);
// `file` is the content of the data file `name`.
Error DecodeBlock(const std::string& name, const Bytes& file, const BlockRef& block, google::protobuf::MessageLite* message);

backup::v1::Batch EncodeBackupBatch(const Batch& batch);
// Verifies the offsets and the checksum of each batch.
Result<Chunk> DecodeRecordsBlock(const std::string& name, const Bytes& file, const BlockRef& block);

}  // namespace flotilla::copy
