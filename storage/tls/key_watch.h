// Reloads TLS keys when their files change. Files that are corrupt, mismatched or expired are rejected, and the old keys stay in use.
//
//   Result<std::unique_ptr<KeyWatch>> watch = KeyWatch::Open(files, Use::kPeers, names, clock);
//   (*watch)->keys()      // any thread: the ones in force
//   (*watch)->Look();     // now and then
#pragma once

#include <atomic>
#include <memory>
#include <string>

#include "storage/base/clock.h"
#include "storage/base/mutex.h"
#include "storage/base/status.h"
#include "storage/tls/key_files.h"

namespace flotilla::tls {

class KeyWatch {
 public:
  // `names`: the files' setting names, such as "tls.cert". INVALID_ARGUMENT lists all their problems. Expired files are used, with a log
  // message, because replacements may arrive soon.
  static Result<std::unique_ptr<KeyWatch>> Open(KeyFiles files, Use use, KeyFiles names, const Clock& clock);

  // Any thread. The same object for as long as nothing changes.
  std::shared_ptr<const KeyMaterial> keys() const;
  // False: the current files were rejected, and older keys are in use.
  bool up_to_date() const { return up_to_date_; }
  // Checks the files for changes. One thread at a time.
  void Look();

 private:
  KeyWatch(KeyFiles files, Use use, KeyFiles names, const Clock& clock)
      : files_(std::move(files)), use_(use), names_(std::move(names)), clock_(clock) {}

  CheckedKeys Read() const { return ReadKeyFiles(files_, use_, clock_.WallMillis() / 1000); }
  // "tls.cert is /etc/flotilla/node.crt, which is missing; ..."
  std::string Explain(const CheckedKeys& checked) const;

  const KeyFiles files_;
  const Use use_;
  const KeyFiles names_;
  const Clock& clock_;
  std::atomic<bool> up_to_date_{true};
  std::string told_;  // of the thread that calls Look

  mutable Mutex mutex_;
  std::shared_ptr<const KeyMaterial> keys_ FLOTILLA_GUARDED_BY(mutex_);
};

// The one of the three that a problem is about.
const std::string& FileOf(const KeyFiles& files, KeyProblem::File file);

}  // namespace flotilla::tls
