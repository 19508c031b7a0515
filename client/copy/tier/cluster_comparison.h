// Compares an object store with the running cluster that writes it. A topic or partition is gone only if the cluster answers NOT_FOUND: its
// lists may be outdated, and omit the topics that the caller may not describe. One thread at a time.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "client/copy/source.h"
#include "client/copy/tier/tier_catalog.h"
#include "flotilla/v1/admin.pb.h"

namespace flotilla::copy {

// What the cluster has reported, before the store was listed.
struct ReportedPartitions {
  std::vector<v1::PartitionDetails> tiered = {};
  std::vector<v1::PartitionDetails> deleted = {};  // of all soft-deleted topics
};

// What a rollback or an unsafe recovery has left in the store of one topic.
struct Abandoned {
  std::vector<std::string> paths = {};  // of objects and folders
  std::vector<std::string> losses = {};

  void Add(const v1::PartitionDetails& details, const std::string& loss);
};

class ClusterComparison {
 public:
  // References outlive this.
  ClusterComparison(objects::Store& store, const std::string& cluster_id, Source& cluster, const ReportedPartitions& reported,
                    const Clock& clock, Duration timeout);

  // A partition that cannot be compared is among the losses. STORE_FAILED, and the errors of the cluster.
  Result<Abandoned> FindAbandoned(const StoredTopic& topic);

 private:
  using Partitions = std::vector<const v1::PartitionDetails*>;  // in their order

  Result<Abandoned> CompareUnreported(const StoredTopic& topic);
  Error CompareRecords(const StoredTopic& topic, const ReadFrom& from, const v1::PartitionDetails& details, Abandoned& found);

  objects::Store& store_;
  const std::string& cluster_id_;
  Source& cluster_;
  const Clock& clock_;
  Duration timeout_;
  // By topic id.
  std::map<std::string, Partitions> live_;
  std::map<std::string, Partitions> deleted_;
};

}  // namespace flotilla::copy
