// What an object store has of a cluster's tiered topics, from a listing and the newest footers. It needs no running cluster.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "client/copy/chunk.h"
#include "storage/tier/partition_objects.h"
#include "storage/tier/stored_log.h"

namespace flotilla::copy {

using tier::LogPiece;
using tier::StoredLog;
using tier::StoredObject;

struct StoredTopic {
  std::string id;
  tier::TopicDescription description;
  int64_t last_append_ms = 0;
  std::vector<StoredLog> partitions;
};

struct TierCatalog {
  std::string cluster_id;
  // By name. Of several topics with one name, the one that was written last.
  std::map<std::string, StoredTopic> topics = {};
  // Why topics are left out: none of their newest footers is readable.
  std::vector<std::string> unreadable = {};

  // For people: the offsets that the matching topics have lost, and `unreadable`.
  std::vector<std::string> Damage(const std::vector<std::string>& patterns) const;
};

struct ClusterChoice {
  std::string cluster_id = {};  // empty: the only one with objects
  std::string excluded = {};    // unless it is the only one
};

// One thread at a time.
class CatalogReader {
 public:
  // `store` outlives this.
  CatalogReader(objects::Store& store, ClusterChoice choice) : store_(store), choice_(std::move(choice)) {}

  // NOT_FOUND: the store has no such cluster. INVALID_ARGUMENT: it has several. STORE_FAILED.
  Result<TierCatalog> Read();

 private:
  struct Listed {
    std::vector<StoredObject> objects;
    Offset deleted_before;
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
  flotilla::Result<Newest> ReadNewest(const std::string& folder, const std::vector<StoredObject>& objects);

  objects::Store& store_;
  ClusterChoice choice_;
  std::map<std::string, Newest> newest_;  // by folder
};

}  // namespace flotilla::copy
