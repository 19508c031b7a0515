// Descriptors as streams that know why they end: a disk is full, a reader went away, somebody interrupted.
#pragma once

#include <sys/types.h>

#include <functional>
#include <streambuf>
#include <string>
#include <vector>

namespace flotilla::cli {

// Ends where the file ends, on an error, and on an interrupt, also while nothing comes. What had come before the interrupt is
// still read: somebody typed it.
class InputFile final : public std::streambuf {
 public:
  // Stays open.
  InputFile(int descriptor, std::function<bool()> interrupted);
  // Opens the file; error() says whether that worked.
  InputFile(const std::string& path, std::function<bool()> interrupted);
  ~InputFile() override;

  // Why it ended, as errno has it. 0: not because of an error.
  int error() const { return error_; }

 protected:
  int_type underflow() override;

 private:
  // False: nothing comes any more.
  bool WaitForBytes();

  const int descriptor_;
  const bool owned_;
  const std::function<bool()> interrupted_;
  std::vector<char> buffer_;
  int error_ = 0;
  bool final_read_ = false;
};

// Writes all or says why not. SIGPIPE has to be ignored.
class OutputFile final : public std::streambuf {
 public:
  // Stays open.
  explicit OutputFile(int descriptor);
  ~OutputFile() override;

  // Why it takes no more, as errno has it. 0: it does.
  int error() const { return error_; }
  // Whoever read it has gone away, though nothing was written to find out. Any thread.
  bool abandoned() const;

 protected:
  int_type overflow(int_type c) override;
  int sync() override;

 private:
  const int descriptor_;
  std::vector<char> buffer_;
  int error_ = 0;
};

// Whole or not at all. Who may read the file is settled before anything is in it. A symbolic link stays, and its target is
// replaced. Returns errno, or 0.
int ReplaceFile(const std::string& path, const std::string& text, mode_t mode);

// Makes runs of this program take turns that read a file of the folder, change it and write it. Does nothing if there is no such folder.
class FolderLock {
 public:
  explicit FolderLock(const std::string& path);
  ~FolderLock();
  FolderLock(const FolderLock&) = delete;
  FolderLock& operator=(const FolderLock&) = delete;

 private:
  const int descriptor_;
};

}  // namespace flotilla::cli
