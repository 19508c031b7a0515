#include "server/daemon/last_failure.h"

#include <fcntl.h>
#include <glog/logging.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <future>
#include <memory>
#include <sstream>
#include <thread>
#include <utility>

#include "server/errors/refusal.h"

namespace flotilla {
namespace {

constexpr size_t kFileBytes = 4096;
constexpr size_t kTextBytesMax = 1024;
constexpr std::chrono::seconds kWritingTime{1};

std::string NameOf(const Status& why) {
  const Refusal refusal = RefusalOf(why);
  return std::string(refusal == Refusal::kNone ? ReasonName(why.reason()) : RefusalName(refusal));
}

bool IsName(const std::string& text) {
  return !text.empty() && std::all_of(text.begin(), text.end(), [](char c) { return c == '_' || (c >= 'A' && c <= 'Z'); });
}

std::optional<Failure> Parse(const std::string& note) {
  std::istringstream in(note);
  Failure failure;
  if (!(in >> failure.reason >> failure.time_ms) || !IsName(failure.reason) || failure.time_ms <= 0) return std::nullopt;
  in.ignore();
  std::getline(in, failure.text);
  return failure;
}

bool WriteAll(int file, const std::string& note) {
  return ::pwrite(file, note.data(), note.size(), 0) == static_cast<ssize_t>(note.size());
}

}  // namespace

FailureNote::FailureNote(const std::string& directory) {
  const std::string path = directory + "/FAILURE";
  Result<storage::FileHandle> file = storage::OpenFile(path, O_RDWR | O_CREAT);
  if (!file.ok()) {
    LOG(WARNING) << "no_failure_note reason=\"" << file.status() << '"';
    return;
  }
  file_ = *std::move(file);
  std::array<char, kFileBytes> note;
  const ssize_t bytes = ::pread(file_.get(), note.data(), note.size(), 0);
  if (bytes > 0) last_ = Parse(std::string(note.data(), static_cast<size_t>(bytes)));
  if (bytes < static_cast<ssize_t>(kFileBytes) && !WriteAll(file_.get(), std::string(kFileBytes, ' '))) {
    LOG(WARNING) << "no_failure_note path=" << path;
  }
}

void FailureNote::Write(const Status& why, int64_t now_ms) {
  if (!file_.valid()) return;
  std::string text(why.message().substr(0, kTextBytesMax));
  std::replace(text.begin(), text.end(), '\n', ' ');
  std::string note = NameOf(why) + " " + std::to_string(now_ms) + "\n" + text + "\n";
  note.resize(kFileBytes, ' ');
  // The write may hang forever, so its thread is abandoned after the timeout.
  auto written = std::make_shared<std::promise<void>>();
  std::future<void> done = written->get_future();
  std::thread([written, note = std::move(note), file = ::dup(file_.get())] {
    WriteAll(file, note);
    ::close(file);
    written->set_value();
  }).detach();
  done.wait_for(kWritingTime);
}

}  // namespace flotilla
