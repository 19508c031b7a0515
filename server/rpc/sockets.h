// The listener's system calls: listening sockets and owned file descriptors.
#pragma once

#include <unistd.h>

#include <string>
#include <utility>
#include <vector>

#include "storage/base/hand_over.h"
#include "storage/base/status.h"

namespace flotilla::rpc {

// A file descriptor with an owner.
class Descriptor {
 public:
  Descriptor() = default;
  explicit Descriptor(int fd) : fd_(fd) {}
  Descriptor(Descriptor&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  Descriptor& operator=(Descriptor&& other) noexcept {
    if (this != &other) {
      Close();
      fd_ = std::exchange(other.fd_, -1);
    }
    return *this;
  }
  ~Descriptor() { Close(); }

  int get() const { return fd_; }
  bool valid() const { return fd_ >= 0; }
  int Release() { return std::exchange(fd_, -1); }

 private:
  void Close() {
    const Unwatched library_closes_too;
    if (fd_ >= 0) ::close(std::exchange(fd_, -1));
  }
  int fd_ = -1;
};

// At least one socket, all with the same port. `address` as in ListenerOptions. INVALID_ARGUMENT says what is wrong with it.
Result<std::vector<Descriptor>> ListenOn(const std::string& address);
int PortOf(int fd);
void SetOption(int fd, int level, int option, int value);
// Builds a Status from errno.
Status SystemError(const std::string& what);

}  // namespace flotilla::rpc
