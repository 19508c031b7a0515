// What an object store has of a cluster's tiered topics, from a listing, the descriptions and the newest footers. It needs no running
// cluster.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "client/copy/account.h"
#include "client/copy/chunk.h"
#include "client/copy/tier/histories.h"
#include "storage/tier/partition_objects.h"
#include "storage/tier/stored_log.h"

namespace flotilla::copy {

using tier::LogPiece;
using tier::StoredLog;
using tier::StoredObject;

inline int64_t SignedOffset(Offset offset) { return static_cast<int64_t>(offset.value()); }

// The store works, but one object is damaged, missing or archived.
inline bool IsUnreadableObject(const Status& status) {
  return status.reason() == Reason::kObjectDamaged || objects::FailureOf(status) == objects::Failure::kArchived;
}

struct DescriptionFile {
  objects::ObjectInfo info;
  Term term;
};

struct StoredTopic {
  std::string id;
  tier::TopicDescription description;
  bool deleted = false;
  std::vector<v1::CopyHole> holes = {};  // of the topic itself, which is or was a copy
  int64_t last_append_ms = 0;
  std::vector<StoredLog> partitions;
  std::map<int32_t, std::vector<DescriptionFile>> description_files = {};  // by partition that has a folder
  std::vector<v1::CopyHole> missing_folders = {};
  std::set<int32_t> with_two_histories = {};  // partitions
  std::vector<std::string> losses = {};       // that no range of offsets names
};

struct TierCatalog {
  std::string cluster_id;
  // By name. Of several topics with one name, the others than the current one are "NAME.ID", with the first 8 digits of their ids.
  std::map<std::string, StoredTopic> topics = {};
  // Why topics are left out: nothing that names them is readable.
  std::vector<std::string> unreadable = {};

  // The names that match. The former name of a topic matches too, unless the topic is known to be deleted.
  std::vector<std::string> Select(const std::vector<std::string>& patterns) const;
  // With the losses of those topics that no reader would find.
  Account NewAccount(const std::vector<std::string>& patterns) const;
  // The same, with the holes that the listing shows.
  Account AccountOfListing(const std::vector<std::string>& patterns) const;
};

struct ClusterChoice {
  std::string cluster_id = {};        // empty: the only one with objects
  std::string excluded = {};          // unless it is the only one
  std::optional<Term> term_max = {};  // later objects are ignored, which shows the history that they have replaced
};

// One thread at a time.
class CatalogReader {
 public:
  // `store` outlives this.
  CatalogReader(objects::Store& store, ClusterChoice choice) : store_(store), choice_(std::move(choice)), histories_(store) {}

  // NOT_FOUND: the store has no such cluster. INVALID_ARGUMENT: it has several. STORE_FAILED.
  Result<TierCatalog> Read();

 private:
  struct Listed {
    std::vector<StoredObject> objects;
    Offset deleted_before;
    std::vector<DescriptionFile> description_files;
    objects::ObjectInfo description;  // the current one; without a name if there is none
  };
  using ListedTopic = std::map<uint32_t, Listed>;
  using ListedCluster = std::map<std::string, ListedTopic>;
  // What is needed of a partition's newest readable footer.
  struct Newest {
    tier::ObjectId object;
    tier::TopicDescription topic;
    Offset log_start;
    int64_t last_append_ms = 0;
  };

  Result<TierCatalog> ReadOnce();
  Result<ListedCluster> List();
  Error AddTopic(const std::string& id, const ListedTopic& listed, TierCatalog* catalog);
  // Absent: the partition has none, or its leader has just replaced it. A damaged one is a loss of `topic`.
  Result<std::optional<tier::StoredDescription>> ReadDescription(const objects::ObjectInfo& object, StoredTopic* topic);
  flotilla::Result<Newest> ReadNewest(const std::string& folder, const std::vector<StoredObject>& objects);

  objects::Store& store_;
  ClusterChoice choice_;
  Histories histories_;
  std::map<std::string, Newest> newest_;  // by folder
  // By name, of this listing and of the previous one.
  std::map<std::string, tier::StoredDescription> descriptions_;
  std::map<std::string, tier::StoredDescription> earlier_descriptions_;
  bool outdated_ = false;  // an object of the listing is gone
};

}  // namespace flotilla::copy
