#include "server/daemon/set_aside.h"

#include <fcntl.h>
#include <glog/logging.h>

#include <array>
#include <filesystem>
#include <memory>
#include <ostream>
#include <system_error>

#include "storage/rocks/data_directory.h"
#include "storage/rocks/posix_file.h"
#include "storage/rocks/stopped_store.h"

namespace flotilla {
namespace {

constexpr char kSetAsideMark[] = "/REMOVED";
constexpr const char* kDatabaseFolder = "/db";
// Everything that a node writes into its data directory, except LOCK and BALLAST, which hold no data.
constexpr std::array kNodeFiles = {"/IDENTITY", "/EVIDENCE", "/NODE", "/FAILURE", "/ADMIN_RESET", kDatabaseFolder};
// In set-aside/: a copy whose files are being moved in, and a database that is being deleted.
constexpr char kIncomingCopy[] = "/.incoming";
constexpr char kOutgoingCopy[] = "/.outgoing";

std::string SetAsideFolderOf(const std::string& directory) { return directory + "/" + storage::kSetAsideFolder; }

Status MovePath(const std::string& from, const std::string& to) {
  std::error_code error;
  std::filesystem::rename(from, to, error);
  return error ? storage::FileError("move", from, error.value()) : Status();
}

Status DeletePath(const std::string& path) {
  std::error_code error;
  std::filesystem::remove_all(path, error);
  return error ? storage::FileError("delete", path, error.value()) : Status();
}

// Returns the path of the new copy. Empty: an interrupted call had already moved all files.
Result<std::string> MoveNodeFiles(const std::string& directory) {
  const std::string folder = SetAsideFolderOf(directory);
  const std::string incoming = folder + kIncomingCopy;
  FLOTILLA_RETURN_IF_ERROR(DeletePath(directory + "/BALLAST"));  // a full disk needs its space for the folders
  FLOTILLA_RETURN_IF_ERROR(storage::EnsureDirectory(folder));
  FLOTILLA_RETURN_IF_ERROR(storage::EnsureDirectory(incoming));
  bool any = false;
  for (const char* name : kNodeFiles) {
    if (storage::PathExists(directory + name)) FLOTILLA_RETURN_IF_ERROR(MovePath(directory + name, incoming + name));
    any |= storage::PathExists(incoming + name);
  }
  FLOTILLA_RETURN_IF_ERROR(storage::SyncDirectory(incoming));
  FLOTILLA_RETURN_IF_ERROR(storage::SyncDirectory(directory));
  std::string copy;
  for (int number = 1; any && (copy.empty() || storage::PathExists(copy)); ++number) copy = folder + "/" + std::to_string(number);
  if (any) FLOTILLA_RETURN_IF_ERROR(MovePath(incoming, copy));
  FLOTILLA_RETURN_IF_ERROR(storage::SyncDirectory(folder));
  FLOTILLA_RETURN_IF_ERROR(DeletePath(directory + kSetAsideMark));
  FLOTILLA_RETURN_IF_ERROR(storage::SyncDirectory(directory));
  return copy;
}

Result<std::string> SetAsideStoppedNode(const std::string& directory) {
  // RocksDB's own directory has a file IDENTITY too.
  const bool interrupted = storage::PathExists(directory + kSetAsideMark);
  if (!interrupted && !storage::PathExists(directory + kDatabaseFolder) && !storage::PathExists(directory + "/NODE")) {
    return Status(Reason::kDirectoryMismatch, directory + " has no files of a node; give the directory that node.data_dir names");
  }
  std::error_code ignored;
  const std::filesystem::path parent = std::filesystem::canonical(directory, ignored).parent_path();
  if (SetAsideFolderOf(parent.parent_path()) == parent) return Status(Reason::kDirectoryMismatch, directory + " is set aside already");
  FLOTILLA_RETURN_IF_ERROR(CheckOwner(directory, "set-aside"));
  FLOTILLA_ASSIGN_OR_RETURN(const storage::FileHandle lock, storage::LockDirectory(directory));
  FLOTILLA_RETURN_IF_ERROR(MarkForSetAside(directory));
  return MoveNodeFiles(directory);
}

}  // namespace

Status MarkForSetAside(const std::string& directory) {
  FLOTILLA_RETURN_IF_ERROR(storage::OpenFile(directory + kSetAsideMark, O_WRONLY | O_CREAT).status());
  return storage::SyncDirectory(directory);
}

Status SetAsideIfMarked(const std::string& directory) {
  if (!storage::PathExists(directory + kSetAsideMark)) return {};
  FLOTILLA_ASSIGN_OR_RETURN(const storage::FileHandle lock, storage::LockDirectory(directory));
  FLOTILLA_ASSIGN_OR_RETURN(const std::string copy, MoveNodeFiles(directory));
  LOG(WARNING) << "data_set_aside path=" << copy << " next=\"this node joins as a new one\"";
  return {};
}

int SetAsideDirectory(const std::string& directory, const Talk& talk) {
  const Result<std::string> copy = SetAsideStoppedNode(directory);
  if (!copy.ok()) return Fail(copy.status(), talk);
  talk.out << "the node's data is now in " << *copy
           << ". Start the node: it joins as a new one, and deletes that copy only if the cluster has all of it\n";
  return 0;
}

std::vector<std::string> SetAsideFolders::List() {
  const std::string folder = SetAsideFolderOf(directory_);
  std::vector<std::string> paths;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(folder, error), end; !error && entry != end; entry.increment(error)) {
    const std::string name = entry->path().filename();
    const bool numbered = name.find_first_not_of("0123456789") == std::string::npos;
    if (numbered && storage::PathExists(entry->path().string() + kDatabaseFolder)) paths.push_back(entry->path());
  }
  // What an interrupted Delete has left.
  const Status deleted = DeletePath(folder + kOutgoingCopy);
  LOG_IF(WARNING, !deleted.ok()) << "set_aside_data_not_deleted reason=\"" << deleted << '"';
  return paths;
}

Status SetAsideFolders::Read(const std::string& path, const Visitor& visit) {
  FLOTILLA_ASSIGN_OR_RETURN(const std::unique_ptr<storage::StoppedStore> store, storage::StoppedStore::Open(path));
  return visit(store->identity().cluster_id, store->logs());
}

Status SetAsideFolders::Delete(const std::string& path) {
  const std::string outgoing = SetAsideFolderOf(directory_) + kOutgoingCopy;
  FLOTILLA_RETURN_IF_ERROR(MovePath(path + kDatabaseFolder, outgoing));
  for (const char* name : kNodeFiles) FLOTILLA_RETURN_IF_ERROR(DeletePath(path + name));
  std::error_code not_empty;  // an operator's files stay
  std::filesystem::remove(path, not_empty);
  return DeletePath(outgoing);
}

}  // namespace flotilla
