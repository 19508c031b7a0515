// What the commands `mirror`, `backup`, `tier` and `export` share.
#pragma once

#include <cstdint>
#include <string>

#include "client/cli/session.h"
#include "client/copy/backup/job_runner.h"

namespace flotilla::cli {

// The connection for a value of --from or --to: a profile's name, or else addresses. Addresses use the session's TLS options and
// credentials. A profile uses only its own, so the secret of one cluster never reaches the other.
client::Result<client::ClientOptions> ClusterOptions(Session& session, const std::string& profile_or_addresses);

// For --access: warns if `destination` does not enforce permissions. Returns false if it did not respond.
bool WarnIfAccessIsOpen(Session& session, client::Client& destination);

struct CopyProgress {
  int64_t offsets_done = 0;
  int64_t offsets_total = 0;
  uint64_t bytes = 0;
  Duration elapsed{};
};
// A progress bar with percent, bytes and rate, for Session::ShowProgress.
std::string CopyProgressText(const CopyProgress& progress);

// Shows the progress and the notices of one operation.
class CopyDisplay {
 public:
  explicit CopyDisplay(Session& session) : session_(session) {}
  ~CopyDisplay() { session_.EndProgress(); }
  CopyDisplay(const CopyDisplay&) = delete;
  CopyDisplay& operator=(const CopyDisplay&) = delete;

  // Valid as long as the display.
  copy::BackupObserver observer();

 private:
  void Show(const copy::BackupProgress& progress);

  Session& session_;
  const SystemClock clock_{};
  const MonotonicTime started_ = clock_.Now();
  MonotonicTime shown_ = started_;
};

// Session::Fail, with the exit code of an interrupt if that has cut a request to the object store short.
int FailCopy(Session& session, const client::Error& error);

}  // namespace flotilla::cli
