#include "server/daemon/metrics.h"

#include <algorithm>
#include <array>
#include <string>
#include <utility>

#include "server/broker/calls/health.h"
#include "server/broker/queues/queue_metrics.h"
#include "server/security/gate.h"

namespace flotilla {
namespace {

constexpr std::array<const char*, rpc::client::kCodes> kCodeNames = {
    "OK",        "CANCELLED",      "UNKNOWN",           "INVALID_ARGUMENT",   "DEADLINE_EXCEEDED",
    "NOT_FOUND", "ALREADY_EXISTS", "PERMISSION_DENIED", "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION",
    "ABORTED",   "OUT_OF_RANGE",   "UNIMPLEMENTED",     "INTERNAL",           "UNAVAILABLE",
    "DATA_LOSS", "UNAUTHENTICATED"};

double Number(uint64_t value) { return static_cast<double>(value); }

// The histograms of the log store end at 4 s.
constexpr size_t kLogBuckets = 24;

http::HistogramData Doubling(const DurationCounts& times, size_t buckets = DurationCounts::kBuckets) {
  http::HistogramData data;
  data.counts.resize(buckets);
  for (size_t i = 0; i < times.counts.size(); ++i) {
    if (i + 1 < buckets) data.bounds.push_back(Number(uint64_t{1} << i) / 1e6);
    data.counts[std::min(i, buckets - 1)] += times.counts[i];
  }
  data.sum = Number(times.nanos_total) / 1e9;
  return data;
}

void CollectStage(const char* stage, const http::HistogramData& times, http::MetricWriter& writer) {
  writer.Histogram("flotilla_stage_seconds",
                   "Latency by stage, in seconds: queue is the wait for the broker thread (sampled), replicate lasts from a "
                   "proposal until it is applied, and forward is the time spent on another node. Each replica's disk write consists of "
                   "log_queue (the wait for the previous write), log_write (into the WAL), log_sync (fdatasync) and log_publish (into the "
                   "memtables).",
                   {{"stage", stage}}, times);
}

void CollectCleaning(const partition::CompactionCounters& cleaning, const http::Labels& labels, http::MetricWriter& writer) {
  writer.Counter("flotilla_cleanings_total", "Number of compactions of the partition that this node has completed.", labels,
                 Number(cleaning.compactions));
  writer.Counter("flotilla_cleaning_records_total", "Number of records that compactions of the partition have scanned.", labels,
                 Number(cleaning.records));
  writer.Counter("flotilla_cleaning_seconds_total",
                 "Time spent compacting the partition, in seconds, including the key indexing before the first compaction.", labels,
                 std::chrono::duration<double>(cleaning.time).count());
  writer.Counter("flotilla_cleaning_written_bytes_total", "Bytes that compactions of the partition have rewritten.", labels,
                 Number(cleaning.written_bytes));
  writer.Counter("flotilla_cleaning_failures_total", "Number of compaction steps of the partition that failed.", labels,
                 Number(cleaning.failures));
}

void CollectQueue(const broker::QueueMetrics::Queue& queue, http::MetricWriter& writer) {
  const broker::JobCounts& jobs = queue.counts;
  const std::array<std::pair<const char*, uint64_t>, 5> states = {{{"ready", jobs.ready},
                                                                   {"in_flight", jobs.in_flight},
                                                                   {"waiting_for_time", jobs.waiting_for_time},
                                                                   {"waiting_for_key", jobs.waiting_for_key},
                                                                   {"dead", jobs.dead}}};
  for (const auto& [state, count] : states) {
    writer.Gauge("flotilla_queue_jobs",
                 "Number of the queue's jobs in a state: ready (including unread records), in_flight, waiting_for_time, waiting_for_key, "
                 "or dead (and not redriven).",
                 {{"queue", queue.name}, {"state", state}}, Number(count));
  }
  const http::Labels labels = {{"queue", queue.name}};
  writer.Gauge("flotilla_queue_oldest_job_seconds",
               "Time since the queue's oldest unfinished job was appended, in seconds, or 0 if there is none.", labels,
               static_cast<double>(jobs.oldest_age_ms) / 1e3);
  writer.Gauge("flotilla_queue_unwritten_dead_letters", "Number of the queue's dead jobs that are not yet in its dead-letter topic.",
               labels, Number(jobs.dead_unwritten));
  writer.Gauge("flotilla_queue_dead_letters_blocked", "1 if the queue cannot write its dead letters, and otherwise 0.", labels,
               queue.dead_letters_blocked ? 1 : 0);
  writer.Gauge("flotilla_queue_full", "1 if the queue has as many unfinished jobs as it can track, and otherwise 0.", labels,
               queue.full ? 1 : 0);
  writer.Counter("flotilla_queue_done_jobs_total", "Number of the queue's jobs that are done.", labels, Number(jobs.done_total));
  writer.Counter("flotilla_queue_failed_attempts_total", "Number of failed attempts at the queue's jobs.", labels,
                 Number(jobs.failed_total));
  writer.Counter("flotilla_queue_dead_letters_total", "Number of dead letters that the queue has written.", labels,
                 Number(jobs.dead_total));
  writer.Counter("flotilla_queue_lost_jobs_total", "Number of the queue's jobs whose records were deleted before they were done.", labels,
                 Number(jobs.lost_total));
}

// Each queue is reported by its coordinator.
void CollectQueues(const broker::QueueMetrics& metrics, http::MetricWriter& writer) {
  for (const broker::QueueMetrics::Queue& queue : metrics.queues) CollectQueue(queue, writer);
  writer.Gauge("flotilla_queues_omitted", "Number of queues whose metrics this coordinator omits because it reports at most 250.", {},
               Number(metrics.omitted));
}

// Each partition is told of by its leader.
void CollectLogs(const broker::LogStats& logs, http::MetricWriter& writer) {
  for (const auto& [topic, bytes] : logs.topic_bytes) {
    writer.Gauge("flotilla_topic_bytes", "Size of the topic's partitions that this node leads, in bytes.", {{"topic", topic}},
                 Number(bytes));
  }
  for (const broker::LogStats::Partition& row : logs.partitions) {
    const http::Labels labels = {{"topic", row.topic}, {"partition", std::to_string(row.number)}};
    writer.Gauge("flotilla_partition_bytes",
                 "Size of one replica of the partition, in bytes. Reported for the 1,000 largest partitions that this node "
                 "leads.",
                 labels, Number(row.bytes));
    if (row.outlook.next_expiry_ms != 0) {
      writer.Gauge("flotilla_partition_next_expiry_timestamp_seconds",
                   "Time at which retention deletes the partition's oldest record, in seconds since the Unix epoch.", labels,
                   static_cast<double>(row.outlook.next_expiry_ms) / 1e3);
      writer.Gauge("flotilla_partition_next_expiry_bytes",
                   "Estimated bytes that retention deletes with the partition's oldest record and in the hour after it.", labels,
                   Number(row.outlook.next_expiry_bytes));
    }
    if (!row.cleaning) continue;
    writer.Gauge("flotilla_partition_uncleaned_bytes", "Bytes written to the compacted partition since its last compaction started.",
                 labels, Number(row.uncompacted_bytes));
    CollectCleaning(*row.cleaning, labels, writer);
  }
  writer.Gauge("flotilla_cleaning_stalled_partitions",
               "Number of partitions led by this node whose compaction is failing. Cluster health gives the reason.", {},
               Number(logs.stalled.size()));
}

void CollectLocks(const broker::LockCounters& locks, http::MetricWriter& writer) {
  writer.Gauge("flotilla_lock_sessions", "Number of lock sessions at the coordinators that this node leads.", {}, Number(locks.sessions));
  writer.Counter("flotilla_lock_sessions_lost_total", "Number of lock sessions that ended without being closed.", {},
                 Number(locks.sessions_lost));
  writer.Gauge("flotilla_locks_held",
               "Number of locks, semaphores and elections that have a holder, at the coordinators that this node leads.", {},
               Number(locks.locks_held));
  writer.Gauge("flotilla_lock_waiters", "Number of callers that are waiting for a lock, at the coordinators that this node leads.", {},
               Number(locks.waiters));
  writer.Gauge("flotilla_lock_longest_wait_seconds", "Longest time that a caller now in the queue of a lock has been waiting, in seconds.",
               {}, static_cast<double>(locks.longest_wait_ms) / 1e3);
  writer.Gauge("flotilla_kv_keys", "Number of keys in the key-value store, at the coordinators that this node leads.", {},
               Number(locks.keys));
  writer.Gauge("flotilla_kv_bytes",
               "Size of the keys and values in the key-value store, in bytes, at the coordinators that this node leads.", {},
               Number(locks.key_bytes));
  writer.Gauge("flotilla_kv_watches", "Number of key-value watches that clients have open on this node.", {}, Number(locks.watches));
}

void CollectTransactions(const broker::TransactionCounters& transactions, http::MetricWriter& writer) {
  writer.Counter("flotilla_transactions_committed_total", "Number of transactions that the coordinators on this node have committed.", {},
                 Number(transactions.committed));
  for (const auto& [reason, count] : transactions.aborted) {
    writer.Counter("flotilla_transactions_aborted_total",
                   "Number of transactions that the coordinators on this node have aborted, by reason.", {{"reason", reason}},
                   Number(count));
  }
  writer.Gauge("flotilla_transactions_open", "Number of open transactions at the coordinators that this node leads.", {},
               Number(transactions.open));
  writer.Gauge("flotilla_transactions_awaiting_markers",
               "Number of decided transactions whose markers are not all written, at the coordinators that this node leads.", {},
               Number(transactions.awaiting_markers));
  writer.Gauge("flotilla_transactional_ids", "Number of transactional ids at the coordinators that this node leads.", {},
               Number(transactions.transactional_ids));
  for (const broker::TransactionCounters::Unfinished& old : transactions.oldest) {
    writer.Gauge("flotilla_transaction_age_seconds",
                 "Age of an unfinished transaction, in seconds. Reported for the ten oldest on this node that are older than ten seconds.",
                 {{"transactional_id", old.transactional_id}, {"group", old.group}, {"user", old.user}},
                 static_cast<double>(old.age_ms) / 1e3);
  }
}

void CollectTier(const broker::TierCounters& tier, http::MetricWriter& writer) {
  writer.Gauge("flotilla_tier_store_usable", "1 if this node has recently read the cluster's marker from the object store, else 0.", {},
               tier.store_usable ? 1 : 0);
  const tier::StoreCounters& store = tier.store;
  for (const auto& [operation, count] :
       {std::pair{"get", store.reads}, {"put", store.writes}, {"list", store.lists}, {"delete", store.deletes}}) {
    writer.Counter("flotilla_tier_requests_total",
                   "Number of requests to the object store. Retries and requests for the cluster's marker are not counted.",
                   {{"operation", operation}}, Number(count));
  }
  writer.Counter("flotilla_tier_request_failures_total", "Number of requests to the object store that failed.", {}, Number(store.failures));
  writer.Counter("flotilla_tier_uploaded_bytes_total", "Bytes written to the object store.", {}, Number(store.written_bytes));
  writer.Counter("flotilla_tier_downloaded_bytes_total", "Bytes read from the object store.", {}, Number(store.read_bytes));
  writer.Gauge("flotilla_tier_cache_bytes", "Bytes in the cache for reads from the object store.", {}, Number(tier.cache_bytes));
  writer.Gauge("flotilla_tier_stored_bytes", "Bytes of records in the object store, of the partitions that this node leads.", {},
               Number(tier.stored_bytes));
  writer.Gauge("flotilla_tier_failing_partitions", "Number of partitions led by this node whose uploads, evictions or deletions fail.", {},
               Number(tier.failing_partitions));
  writer.Gauge("flotilla_tier_upload_wait_seconds", "The longest time that records have been waiting for their upload, in seconds.", {},
               std::chrono::duration<double>(tier.longest_wait).count());
}

void CollectRacks(const broker::RackBytes& bytes, http::MetricWriter& writer) {
  for (const auto& [traffic, counts] : {std::pair{"produce", bytes.produce}, {"fetch", bytes.fetch}, {"replication", bytes.replication}}) {
    for (const auto& [rack, count] : {std::pair{"local", counts[0]}, {"remote", counts[1]}}) {
      writer.Counter("flotilla_rack_bytes_total",
                     "Bytes between this node and the replicas, for its clients (produce, fetch), and bytes that it sends for replication. "
                     "The rack is remote if the other node is in another rack.",
                     {{"traffic", traffic}, {"rack", rack}}, Number(count));
    }
  }
  for (const auto& [key, client] : bytes.clients) {
    for (const auto& [traffic, counts] : {std::pair{"produce", client.produce}, {"fetch", client.fetch}}) {
      for (const auto& [rack, count] : {std::pair{"local", counts[0]}, {"remote", counts[1]}, {"unknown", counts[2]}}) {
        if (count == 0) continue;
        writer.Counter("flotilla_user_rack_bytes_total",
                       "Bytes that a user's clients have produced and fetched through this node. The rack is remote if they crossed racks "
                       "between client and replica, and unknown if client_rack is empty or has no node.",
                       {{"user", key.first}, {"client_rack", key.second}, {"traffic", traffic}, {"rack", rack}}, Number(count));
      }
    }
  }
}

void CollectHeldBack(const broker::LogStats& logs, http::MetricWriter& writer) {
  for (const broker::LogStats::HeldBack& row : logs.held_back) {
    const http::Labels labels = {{"topic", row.topic}, {"partition", std::to_string(row.number)}};
    writer.Gauge("flotilla_partition_open_transactions",
                 "Number of open transactions in the partition. Reported by its leader, and only while one is open.", labels,
                 Number(row.open_transactions));
    writer.Gauge("flotilla_partition_last_stable_offset_lag_records",
                 "Number of records between the partition's last stable offset and its high watermark.", labels, Number(row.lag_records));
    writer.Gauge("flotilla_partition_oldest_open_transaction_seconds",
                 "Time since the partition's oldest open transaction appended its first record there, in seconds.", labels,
                 static_cast<double>(row.oldest_age_ms) / 1e3);
  }
}

}  // namespace

void NodeMetrics::Collect(http::MetricWriter& writer) {
  writer.Gauge("flotilla_up_info", "Always 1. The label version is the software version.", {{"version", version_}}, 1);
  writer.Gauge("flotilla_config_reload_success", "0 if the last configuration reload (SIGHUP) failed, otherwise 1.", {},
               reload_ok_ ? 1 : 0);
  writer.Gauge("flotilla_last_failure_timestamp_seconds",
               "Time at which the node last stopped because of a fatal error, in seconds since the Unix epoch, or 0 if it "
               "never did. The label reason names the error.",
               {{"reason", last_failure_ ? last_failure_->reason : ""}},
               last_failure_ ? static_cast<double>(last_failure_->time_ms) / 1e3 : 0);
  CollectBroker(writer);
  CollectStore(writer);
  CollectConnections(writer);
  CollectClients(writer);
  CollectUsers(writer);
}

void NodeMetrics::CollectUsers(http::MetricWriter& writer) const {
  const security::AuditQueue::Totals audit = broker_.gate().audit().totals();
  for (const auto& [mode, count] : {std::pair{"on", audit.refused}, std::pair{"trial", audit.would_refuse}}) {
    writer.Counter("flotilla_access_refusals_total",
                   "Number of calls that failed authentication or authorization. With mode trial, the calls were counted and "
                   "allowed.",
                   {{"mode", mode}}, Number(count));
  }
  writer.Counter("flotilla_audit_events_lost_total", "Number of audit events that were dropped while the audit log could not be written.",
                 {}, Number(audit.lost));
  for (const auto& [user, totals] : broker_.gate().quotas().totals()) {
    for (const auto& [direction, rate] : {std::pair{"in", security::kBytesIn}, std::pair{"out", security::kBytesOut}}) {
      writer.Counter("flotilla_user_bytes_total", "Bytes that count toward the user's quota.", {{"user", user}, {"direction", direction}},
                     Number(totals.taken.at(rate)));
    }
    const http::Labels labels = {{"user", user}};
    writer.Counter("flotilla_user_calls_total", "Number of calls that count toward the user's quota.", labels,
                   Number(totals.taken[security::kCalls]));
    writer.Counter("flotilla_user_throttled_seconds_total", "Time for which a quota has throttled the user's calls, in seconds.", labels,
                   std::chrono::duration<double>(totals.slowed).count());
    writer.Counter("flotilla_user_quota_refusals_total", "Number of the user's calls that were rejected for exceeding a quota.", labels,
                   Number(totals.refused));
  }
}

void NodeMetrics::CollectBroker(http::MetricWriter& writer) const {
  const std::optional<broker::MemberCounters> counters = broker_.counters();
  writer.Gauge("flotilla_member", "1 if the node is a member of a cluster, otherwise 0.", {}, counters ? 1 : 0);
  if (!counters) return;
  const metadata::Shared<metadata::Image> image = broker_.metadata();
  uint64_t alive = 0;
  uint64_t dead = 0;
  image->nodes.ForEach([&](NodeId, const metadata::Shared<metadata::Node>& node) { ++(node->alive ? alive : dead); });
  writer.Gauge("flotilla_cluster_nodes", "Number of nodes in the cluster, by state.", {{"state", "alive"}}, Number(alive));
  writer.Gauge("flotilla_cluster_nodes", "Number of nodes in the cluster, by state.", {{"state", "dead"}}, Number(dead));
  writer.Gauge("flotilla_controller_node_id", "Node id of the controller (the metadata leader), or 0 if there is none.", {},
               Number(counters->controller.node.value()));
  writer.Gauge("flotilla_metadata_version", "Version of the cluster metadata that this node has applied.", {},
               Number(counters->metadata_version.value()));
  const uint64_t followers = counters->replicas.replicas - std::min(counters->replicas.replicas, counters->replicas.leading);
  writer.Gauge("flotilla_partitions", "Number of partition replicas on this node, by role.", {{"state", "leader"}},
               Number(counters->replicas.leading));
  writer.Gauge("flotilla_partitions", "Number of partition replicas on this node, by role.", {{"state", "follower"}}, Number(followers));
  writer.Gauge("flotilla_partitions_not_open", "Number of replicas that are assigned to this node and are not open.", {},
               Number(counters->replicas.not_open));
  writer.Gauge("flotilla_leaderless_partitions", "Number of partitions in the cluster for which this node knows no leader.", {},
               Number(counters->leaderless));
  writer.Gauge("flotilla_under_replicated_partitions", "Number of partitions led by this node that have a missing or out-of-sync replica.",
               {}, Number(counters->under_replicated));
  for (const auto& [reason, unfit] : {std::pair{"slow", counters->disk_slow}, std::pair{"full", counters->disk_full}}) {
    writer.Gauge("flotilla_disk_unfit", "1 while the disk is too slow or too full and the node transfers its leaderships, otherwise 0.",
                 {{"reason", reason}}, unfit ? 1 : 0);
  }
  writer.Gauge("flotilla_disk_nearly_full", "1 while disk usage is above the cluster setting disk_warn_percent, otherwise 0.", {},
               broker::IsNearlyFull(counters->disk_space, *image) ? 1 : 0);
  CollectLogs(*counters->logs, writer);
  for (const broker::DiskForecast& forecast : counters->forecasts) {
    writer.Gauge("flotilla_disk_full_in_seconds",
                 "Estimated time until a node's disk is full at the growth rate of the last hours, in seconds. Reported by the "
                 "controller, and only if it is less than a week.",
                 {{"node_id", std::to_string(forecast.node.value())}}, static_cast<double>(forecast.full_in_ms) / 1e3);
  }
  writer.Counter("flotilla_produced_records_total", "Number of records that this node acknowledged to its producers.", {},
                 Number(counters->produce.records));
  writer.Counter("flotilla_produced_bytes_total", "Bytes of records that this node acknowledged to its producers.", {},
                 Number(counters->produce.bytes));
  writer.Counter("flotilla_produce_failed_items_total", "Number of batches from this node's producers that were rejected or failed.", {},
                 Number(counters->produce.failed_items));
  writer.Counter("flotilla_fetched_records_total", "Number of records that this node sent to its consumers.", {},
                 Number(counters->fetch.records));
  writer.Counter("flotilla_fetched_bytes_total", "Bytes of records that this node sent to its consumers.", {},
                 Number(counters->fetch.bytes));
  writer.Counter("flotilla_forwarded_requests_total", "Number of requests that this node forwarded to a partition leader on another node.",
                 {}, Number(counters->dispatch.forwarded));
  writer.Counter("flotilla_forwarded_lost_total", "Number of forwarded requests whose response was lost because a connection broke.", {},
                 Number(counters->dispatch.broken));
  CollectRacks(counters->rack_bytes, writer);
  for (const auto& [stage, times] : {std::pair{"queue", &counters->stages.queue}, std::pair{"replicate", &counters->stages.replicate},
                                     std::pair{"forward", &counters->stages.forward}}) {
    CollectStage(stage, Doubling(*times), writer);
  }
  const storage::WriteStages log = store_.Stages();
  for (const auto& [stage, times] : {std::pair{"log_queue", &log.queue}, std::pair{"log_write", &log.write},
                                     std::pair{"log_sync", &log.sync}, std::pair{"log_publish", &log.publish}}) {
    CollectStage(stage, Doubling(*times, kLogBuckets), writer);
  }
  writer.Gauge("flotilla_subscriptions", "Number of open subscriptions.", {}, Number(counters->subscriptions));
  writer.Gauge("flotilla_subscription_buffer_bytes", "Bytes that subscriptions have buffered and clients have not yet read.", {},
               Number(counters->subscription_bytes));
  writer.Gauge("flotilla_raft_groups", "Number of Raft groups with a replica on this node.", {}, Number(counters->host.groups));
  writer.Gauge("flotilla_raft_groups_led", "Number of Raft groups that this node leads.", {}, Number(counters->host.groups_led));
  writer.Counter("flotilla_raft_leader_changes_total", "Number of times that a replica on this node became the leader of its Raft group.",
                 {}, Number(counters->host.leaderships_begun));
  writer.Counter("flotilla_raft_truncated_entries_total",
                 "Number of log entries above the known commit index that a leader's entries or snapshot replaced.", {},
                 Number(counters->host.entries_truncated));
  writer.Counter("flotilla_raft_messages_sent_total", "Number of Raft messages sent to other nodes.", {},
                 Number(counters->host.messages_sent));
  writer.Counter("flotilla_raft_messages_received_total", "Number of Raft messages received from other nodes.", {},
                 Number(counters->host.messages_received));
  CollectGroups(*counters->group_lags, writer);
  CollectQueues(*counters->queues, writer);
  CollectLocks(counters->locks, writer);
  CollectTransactions(counters->transactions, writer);
  if (counters->tier) CollectTier(*counters->tier, writer);
  CollectHeldBack(*counters->logs, writer);
}

// Each group is told of by the node that keeps it, and by no other.
void NodeMetrics::CollectGroups(const broker::GroupLags& lags, http::MetricWriter& writer) {
  for (const broker::GroupLag& lag : lags.partitions) {
    const http::Labels labels = {{"group", lag.group}, {"topic", lag.topic}, {"partition", std::to_string(lag.partition)}};
    writer.Gauge("flotilla_consumer_group_lag_records", "Lag of the consumer group on the partition, in records.", labels,
                 Number(lag.records));
    if (!lag.waiting_ms) continue;
    writer.Gauge("flotilla_consumer_group_lag_seconds",
                 "Time that the consumer group's next record in the partition has been waiting, in seconds, or 0 if there is no "
                 "lag.",
                 labels, static_cast<double>(*lag.waiting_ms) / 1e3);
    writer.Gauge("flotilla_consumer_group_standstill_seconds",
                 "Time for which the consumer group has had lag on the partition and made no progress, in seconds, or 0 if there "
                 "is no lag.",
                 labels, static_cast<double>(*lag.standing_ms) / 1e3);
  }
  writer.Gauge("flotilla_consumer_group_places_left_out",
               "Number of group partitions whose lag this coordinator omits because it reports at most 1,000.", {}, Number(lags.left_out));
}

void NodeMetrics::CollectStore(http::MetricWriter& writer) const {
  const storage::StoreCounters store = store_.Counters();
  writer.Histogram("flotilla_fsync_seconds", "Latency of the log store's synced writes, in seconds.", {},
                   Doubling(store_.Stages().sync, kLogBuckets));
  writer.Counter("flotilla_log_entries_total", "Number of log entries written.", {}, Number(store.entries));
  writer.Counter("flotilla_log_bytes_total", "Bytes of log entries written.", {}, Number(store.bytes_written));
  writer.Gauge("flotilla_log_queue_bytes", "Bytes that are queued for the next synced write.", {}, Number(store.queue_bytes));
  writer.Gauge("flotilla_tail_cache_bytes", "Bytes in the cache of recently written entries.", {}, Number(store.tail_cache_bytes));
  const std::optional<broker::MemberCounters> member = broker_.counters();
  writer.Counter("flotilla_log_refused_disk_full_total",
                 "Number of writes that were rejected because a disk's free space was below its reserve.", {},
                 Number(store.refused_disk_full + (member ? member->disk_refusals : 0)));
  writer.Gauge("flotilla_rocksdb_wal_bytes", "Size of RocksDB's write-ahead log, in bytes.", {}, Number(store.wal_bytes));
  writer.Counter("flotilla_rocksdb_stall_seconds_total", "Time for which RocksDB stalled writes, in seconds.", {},
                 Number(store.stall_micros) / 1e6);
  writer.Counter("flotilla_rocksdb_background_errors_total", "Number of errors in RocksDB's background flushes and compactions.", {},
                 Number(store.background_errors));
  writer.Gauge("flotilla_disk_free_bytes", "Free space in the file system of the data directory, in bytes.", {}, Number(store.free_bytes));
  writer.Gauge("flotilla_disk_unreclaimed_bytes",
               "Bytes of deleted records whose disk space cannot be reclaimed at present. Cluster health gives the reason.", {},
               Number(store_.space_problems().unreclaimed_bytes));
  writer.Gauge("flotilla_storage_failed", "1 after a write or an fsync has failed, which stops the node, otherwise 0.", {},
               store.failed ? 1 : 0);
}

void NodeMetrics::CollectConnections(http::MetricWriter& writer) const {
  for (const auto& [port, connections] : {std::pair{"client", clients_.counters().connections}, std::pair{"peer", peers_.connections()}}) {
    const http::Labels labels = {{"port", port}};
    writer.Gauge("flotilla_connections", "Number of open connections on the port.", labels, Number(connections.open));
    writer.Counter("flotilla_connections_total", "Number of connections accepted on the port.", labels, Number(connections.admitted));
    writer.Counter("flotilla_connections_refused_total",
                   "Number of connections that were refused because the connection limit was reached.", labels,
                   Number(connections.refused));
    writer.Counter("flotilla_connections_broken_off_total",
                   "Number of connections that the node closed because they kept starting and resetting calls, or filled memory "
                   "with incomplete requests.",
                   labels, Number(connections.broken_off));
    writer.Counter("flotilla_connections_failed_total",
                   "Number of connections that were lost because the process ran out of file descriptors or memory.", labels,
                   Number(connections.failed));
  }
}

void NodeMetrics::CollectClients(http::MetricWriter& writer) const {
  const rpc::client::ClientCounters clients = clients_.counters();
  writer.Gauge("flotilla_inflight_bytes", "Size of the Produce and Commit requests in flight, in bytes.", {},
               Number(clients.inflight_bytes));
  writer.Gauge("flotilla_answer_bytes", "Bytes of fetch responses that clients have not yet read.", {}, Number(clients.answer_bytes));
  writer.Gauge("flotilla_client_calls", "Number of client calls and streams in progress.", {}, Number(clients.calls));
  writer.Gauge("flotilla_client_uploads", "Number of client calls whose request has not fully arrived.", {}, Number(clients.uploads));
  writer.Gauge("flotilla_client_streams", "Number of open client streams.", {}, Number(clients.streams));
  for (const auto& [reason, count] : clients.rejected) {
    writer.Counter("flotilla_throttled_total", "Number of requests that the client port rejected before processing them, by reason.",
                   {{"reason", reason}}, Number(count));
  }
  for (const rpc::client::ClientCounters::Method& method : clients.methods) {
    for (size_t code = 0; code < method.by_code.size(); ++code) {
      if (method.by_code[code] == 0) continue;
      writer.Counter("flotilla_requests_total", "Number of completed client calls, by method and gRPC status code.",
                     {{"method", method.method}, {"code", kCodeNames[code]}}, Number(method.by_code[code]));
    }
    if (std::ranges::all_of(method.latency.counts, [](uint64_t count) { return count == 0; })) continue;
    const http::HistogramData latency = Doubling(method.latency);
    writer.Histogram("flotilla_request_seconds",
                     "Latency from receiving a request until its response is handed to the transport, in seconds.",
                     {{"method", method.method}}, latency);
    writer.Counter("flotilla_client_bytes_received_total", "Bytes of requests received from clients.", {{"method", method.method}},
                   Number(method.bytes_in));
    writer.Counter("flotilla_client_bytes_sent_total", "Bytes of responses sent to clients.", {{"method", method.method}},
                   Number(method.bytes_out));
  }
}

std::vector<http::ReadinessCheck> NodeMetrics::Checks() {
  const broker::BrokerState state = broker_.state();
  const std::optional<broker::MemberCounters> counters = broker_.counters();
  const bool controller = counters && counters->controller.node.value() != 0;
  return {{.name = "storage", .ok = store_.health().ok(), .reason = store_.health().ok() ? "" : store_.health().ToString()},
          {.name = "member", .ok = state.member, .reason = state.status},
          {.name = "metadata", .ok = state.metadata_known, .reason = state.metadata_known ? "" : "the metadata is not known yet"},
          {.name = "metadata_leader", .ok = controller, .reason = controller ? "" : "this node knows no metadata leader"},
          {.name = "running",
           .ok = !state.stopping && state.halted.ok(),
           .reason = state.stopping ? "about to stop" : std::string(state.halted.message())}};
}

std::vector<http::ReadinessCheck> NodeMetrics::CatchUpChecks() {
  std::vector<http::ReadinessCheck> checks = Checks();
  std::erase_if(checks, [](const http::ReadinessCheck& check) { return check.name != "storage" && check.name != "running"; });
  const std::string obstacle = broker_.state().catch_up_obstacle;
  checks.push_back({.name = "caught_up", .ok = obstacle.empty(), .reason = obstacle});
  return checks;
}

}  // namespace flotilla
