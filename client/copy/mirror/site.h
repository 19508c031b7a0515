// The clusters at the two ends of a mirror.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/copy/mirror/decisions.h"
#include "client/copy/sink.h"
#include "client/cpp/client.h"
#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/common.pb.h"

namespace flotilla::copy {

// The key of a copy's report, at the sink.
std::string ReportKey(const v1::Topic& topic);

// A Flotilla cluster, which a promotion and a failback use in both roles. One thread at a time.
class Site {
 public:
  explicit Site(client::ClientOptions options);

  client::Client& connection() { return client_; }
  Source& source() { return *source_; }
  Sink& sink() { return *sink_; }

  // Sets the mode, and the CopyInfo as `edit` changes it. If somebody else has changed the CopyInfo, `edit` runs again on theirs.
  // MODE_CHANGED: somebody else has changed the mode.
  Result<v1::Topic> SetMode(v1::Topic topic, v1::TopicMode mode, const std::function<void(v1::CopyInfo*)>& edit = {});
  // The topic can be undeleted during the cluster's grace period.
  Error DeleteTopic(const v1::Topic& topic);
  Result<std::vector<v1::PartitionDetails>> ListPartitions(const TopicKey& topic);
  // The append time of the record at `offset`. 0: there is no such record.
  Result<int64_t> AppendTimeAt(const TopicKey& topic, int32_t partition, int64_t offset);

  // The transactions that have written the topic and are not complete, by id.
  Result<std::vector<v1::OpenTransaction>> OpenTransactions(const TopicKey& topic);
  // False: it had ended already.
  Result<bool> Abort(const v1::OpenTransaction& transaction);

  // PERMISSION_DENIED names the grants that the caller lacks. A cluster below feature level 9 cannot tell, and passes.
  Error CheckGrants(const std::vector<v1::Grant>& needed);

  // The report that a mirror has stored on the topic, since it became a copy of its present origin.
  Result<std::optional<TopicStatus>> ReadReport(const v1::Topic& topic);
  Error WriteReport(const v1::Topic& topic, const TopicStatus& report);

 private:
  client::Client client_;
  const std::unique_ptr<Source> source_;
  const std::unique_ptr<Sink> sink_;
};

// The process that a mirror runs in.
struct MirrorHost {
  const Clock& clock;
  // "HOST:PID".
  std::string name;
  // A line for the operator.
  std::function<void(const std::string& line)> log;
  // Waits so long. INTERRUPTED, also without waiting, if the process should end.
  std::function<Error(Duration)> pause;
};

// Everything outlives its users.
struct Link {
  Source& source;
  Site* source_site;  // null: the source is Kafka or an object store
  Site& sink_site;
  const MirrorHost& host;

  bool from_store() const { return source_site == nullptr && source.kind() == v1::COPY_ORIGIN_KIND_FLOTILLA; }
};

struct TopicPairs {
  std::string source_cluster_id;
  std::vector<TopicPair> pairs;           // one for each matching source topic
  std::vector<v1::Topic> without_source;  // copies from this cluster whose origin was deleted
  // Of those, by name: why the origin may only be invisible, such as a lost grant.
  std::map<std::string, Error> hidden;
};

// The topics that match, at both clusters. SAME_CLUSTER.
Result<TopicPairs> ListTopicPairs(const Link& link, const std::vector<std::string>& patterns);

// For a promoted topic, and for people: that its source still takes writes, or has taken some. Empty: neither.
Result<std::string> DescribeWritesAtSource(const Link& link, const TopicPair& pair);

// Creates an empty copy of the pair's source topic at the sink.
Result<v1::Topic> CreateCopyOf(const Link& link, const TopicPair& pair, int32_t replication_factor);

}  // namespace flotilla::copy
