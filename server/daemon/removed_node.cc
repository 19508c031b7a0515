#include "server/daemon/removed_node.h"

#include <fcntl.h>
#include <glog/logging.h>

#include <filesystem>
#include <system_error>

#include "storage/rocks/posix_file.h"

namespace flotilla {
namespace {

constexpr char kRemovedMark[] = "REMOVED";

}  // namespace

Status MarkAsRemoved(const std::string& directory) {
  FLOTILLA_RETURN_IF_ERROR(storage::OpenFile(directory + "/" + kRemovedMark, O_WRONLY | O_CREAT).status());
  return storage::SyncDirectory(directory);
}

Status EraseIfRemoved(const std::string& directory) {
  const std::filesystem::path mark = std::filesystem::path(directory) / kRemovedMark;
  std::error_code error;
  if (!std::filesystem::exists(mark, error)) return {};
  LOG(WARNING) << "erasing the data of a removed node, to join as a new one: directory=" << directory;
  for (std::filesystem::directory_iterator entry(directory, error), end; !error && entry != end; entry.increment(error)) {
    const std::string name = entry->path().filename();
    if (name.starts_with('.') || name == "lost+found" || name == kRemovedMark) continue;
    std::filesystem::remove_all(entry->path(), error);
    if (error) break;
  }
  if (!error) FLOTILLA_RETURN_IF_ERROR(storage::SyncDirectory(directory));
  if (!error) std::filesystem::remove(mark, error);
  return error ? storage::FileError("erase", directory, error.value()) : storage::SyncDirectory(directory);
}

}  // namespace flotilla
