#include "server/rpc/socket_reads.h"

#include <dlfcn.h>
#include <glog/logging.h>
#include <netinet/in.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <utility>

#include "server/rpc/sockets.h"
#include "storage/base/mutex.h"

namespace flotilla::rpc {
namespace {

thread_local CurrentRead current_read;

// A descriptor, whatever it stands for.
struct Slot {
  std::atomic<bool> counted{false};
  std::atomic<uint64_t> bytes{0};
  Mutex mutex;
  std::shared_ptr<ReadListener> listener FLOTILLA_GUARDED_BY(mutex);
};

// A million descriptors, by the thousand as they are needed, and for good: numbers of descriptors come again.
constexpr size_t kSlotsAtOnce = 1024;
using Slots = std::array<Slot, kSlotsAtOnce>;
std::array<std::atomic<Slots*>, 1024> all_slots;

Slot* Find(int fd) {
  const auto number = static_cast<size_t>(fd);
  if (fd < 0 || number / kSlotsAtOnce >= all_slots.size()) return nullptr;
  Slots* slots = all_slots[number / kSlotsAtOnce].load(std::memory_order_acquire);
  return slots == nullptr ? nullptr : &(*slots)[number % kSlotsAtOnce];
}

Slot* FindOrMake(int fd) {
  const auto number = static_cast<size_t>(fd);
  if (fd < 0 || number / kSlotsAtOnce >= all_slots.size()) return nullptr;
  std::atomic<Slots*>& place = all_slots[number / kSlotsAtOnce];
  if (place.load(std::memory_order_acquire) == nullptr) {
    auto made = std::make_unique<Slots>();
    Slots* none = nullptr;
    if (place.compare_exchange_strong(none, made.get(), std::memory_order_acq_rel)) made.release();
  }
  return Find(fd);
}

std::shared_ptr<ReadListener> ListenerOf(Slot* slot) {
  if (slot == nullptr || !slot->counted.load(std::memory_order_acquire)) return nullptr;
  const MutexLock lock(slot->mutex);
  return slot->listener;
}

// gRPC waits for edges, and would never come back to bytes that it was told of once. Linux tells of them again when this option is set.
void AnnounceAgain(int fd) { SetOption(fd, SOL_SOCKET, SO_RCVLOWAT, 1); }

// Kernels before 4.18 do not, and what only imitates Linux may not. Tried with a socket on loopback that is connected to itself.
bool KernelAnnouncesAgain() {
  const Descriptor socket(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  const Descriptor epoll(::epoll_create1(EPOLL_CLOEXEC));
  sockaddr_in own{.sin_family = AF_INET, .sin_port = 0, .sin_addr = {htonl(INADDR_LOOPBACK)}, .sin_zero = {}};
  auto* const address = reinterpret_cast<sockaddr*>(&own);
  socklen_t size = sizeof own;
  if (::bind(socket.get(), address, size) != 0 || ::getsockname(socket.get(), address, &size) != 0) return false;
  if (::connect(socket.get(), address, size) != 0 && errno != EINPROGRESS) return false;
  epoll_event event{.events = EPOLLIN | EPOLLET, .data = {}};
  if (::send(socket.get(), "?", 1, MSG_NOSIGNAL) != 1 || ::epoll_ctl(epoll.get(), EPOLL_CTL_ADD, socket.get(), &event) != 0) return false;
  if (::epoll_wait(epoll.get(), &event, 1, /*timeout=*/100) != 1) return false;
  AnnounceAgain(socket.get());
  return ::epoll_wait(epoll.get(), &event, 1, /*timeout=*/0) == 1;
}

// False: it is read now.
bool PutOff(int fd) {
  constexpr int kAlwaysReadBytes = 2048;  // a ping, a heartbeat, a small request
  static const bool possible = KernelAnnouncesAgain();
  int unread = 0;
  if (!possible || ::ioctl(fd, FIONREAD, &unread) != 0 || unread <= kAlwaysReadBytes) return false;
  // The number of a closed connection may stand for another kind of socket by now.
  int protocol = 0;
  socklen_t size = sizeof protocol;
  if (::getsockopt(fd, SOL_SOCKET, SO_PROTOCOL, &protocol, &size) != 0 || protocol != IPPROTO_TCP) return false;
  AnnounceAgain(fd);
  return true;
}

ssize_t Receive(int fd, msghdr* message, int flags) {
  Slot* const slot = Find(fd);
  const std::shared_ptr<ReadListener> listener = ListenerOf(slot);
  if (listener != nullptr && listener->IsBehind() && PutOff(fd)) {
    errno = EAGAIN;
    return -1;
  }
  if (current_read.fd != fd) current_read = {.fd = fd};
  const auto got = static_cast<ssize_t>(::syscall(SYS_recvmsg, fd, message, flags));
  if (got > 0 && listener != nullptr) {
    slot->bytes.fetch_add(static_cast<size_t>(got), std::memory_order_relaxed);
    listener->OnRead(static_cast<size_t>(got));
  }
  return got;
}

// Reads one byte with the recvmsg that the dynamic linker gives to libgrpc.
bool LibrariesCallOurRecvmsg() {
  std::array<int, 2> ends{-1, -1};
  if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) != 0) return false;
  const Descriptor reading(ends[0]);
  const Descriptor writing(ends[1]);
  char byte = 0;
  iovec into{.iov_base = &byte, .iov_len = 1};
  msghdr message{.msg_iov = &into, .msg_iovlen = 1};
  const auto found = reinterpret_cast<decltype(&::recvmsg)>(::dlsym(RTLD_DEFAULT, "recvmsg"));
  current_read = {};
  if (found == nullptr || ::send(writing.get(), "?", 1, MSG_NOSIGNAL) != 1 || found(reading.get(), &message, 0) != 1) return false;
  return std::exchange(current_read, {}).fd == reading.get() && byte == '?';
}

}  // namespace

bool CheckAndLogSocketReads() {
  if (!LibrariesCallOurRecvmsg()) {
    LOG(WARNING) << "recvmsg supplied_to_grpc=0 effect=\"a connection that floods the node is not identified or throttled\"";
    return false;
  }
  LOG(INFO) << "recvmsg supplied_to_grpc=1 can_defer_reads=" << KernelAnnouncesAgain();
  return true;
}

CurrentRead& ThisThreadsRead() { return current_read; }

void CountReads(int fd, std::shared_ptr<ReadListener> listener) {
  Slot* slot = FindOrMake(fd);
  if (slot == nullptr) return;
  const MutexLock lock(slot->mutex);
  slot->listener = std::move(listener);
  slot->bytes.store(0, std::memory_order_relaxed);
  slot->counted.store(true, std::memory_order_release);
}

void StopCounting(int fd, const ReadListener* listener) {
  Slot* slot = Find(fd);
  if (slot == nullptr) return;
  const MutexLock lock(slot->mutex);
  if (slot->listener.get() != listener) return;
  slot->counted.store(false, std::memory_order_release);
  slot->listener.reset();
}

uint64_t BytesRead(int fd) {
  const Slot* slot = Find(fd);
  return slot == nullptr ? 0 : slot->bytes.load(std::memory_order_relaxed);
}

}  // namespace flotilla::rpc

// The one that libgrpc finds: it is linked dynamically, and what the program itself has comes first.
extern "C" ssize_t recvmsg(int fd, msghdr* message, int flags) { return flotilla::rpc::Receive(fd, message, flags); }
