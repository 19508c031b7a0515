// The data that earlier identities of this node left behind, after a removal or a rollback. Folders of the data directory; in the
// simulator, earlier disks. Every method blocks, so the broker calls them on a reader thread.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "storage/base/status.h"
#include "storage/log/log_store.h"

namespace flotilla::broker {

class SetAsideStore {
 public:
  // `cluster_id` is text, and empty if that node had not joined a cluster.
  using Visitor = std::function<Status(const std::string& cluster_id, const storage::LogReader& logs)>;

  virtual ~SetAsideStore() = default;
  // The paths of the copies. An operator may delete one at any time.
  virtual std::vector<std::string> List() = 0;
  // Opens a copy read-only for the duration of `visit`. Returns the result of `visit`, or why the copy does not open.
  virtual Status Read(const std::string& path, const Visitor& visit) = 0;
  virtual Status Delete(const std::string& path) = 0;
};

}  // namespace flotilla::broker
