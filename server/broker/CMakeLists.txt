# Validates and splits produce requests. The client port uses it without the rest of the broker.
flotilla_library(
  flotilla_produce_split
  SOURCES data/produce_split.cc
  HEADERS messages
  PUBLIC flotilla_partition flotilla_metadata flotilla_messages flotilla_errors
  PRIVATE flotilla_partitioner flotilla_locks)

# The broker: no gRPC, no RocksDB. Messages of the protos, but no services.
find_library(FLOTILLA_RE2 re2 REQUIRED) # libre2-dev
flotilla_library(
  flotilla_broker
  SOURCES
    access/audit_calls.cc
    access/audit_writer.cc
    access/login_calls.cc
    access/other_nodes.cc
    access/quota_reports.cc
    access/security_calls.cc
    calls/cluster_calls.cc
    calls/consume_calls.cc
    calls/disk_forecast.cc
    calls/group_descriptions.cc
    calls/group_view.cc
    calls/health.cc
    calls/health_hints.cc
    calls/key_calls.cc
    calls/metadata_watch.cc
    calls/move_calls.cc
    calls/move_view.cc
    calls/node_calls.cc
    calls/node_view.cc
    calls/pace.cc
    calls/partition_calls.cc
    calls/preview.cc
    calls/producer_calls.cc
    calls/recovery_calls.cc
    calls/replication_calls.cc
    calls/topic_calls.cc
    calls/transaction_owners.cc
    cluster/cluster_clock.cc
    cluster/membership_calls.cc
    cluster/replica_mover.cc
    coordinators/coordinator_log.cc
    coordinators/coordinator_registry.cc
    coordinators/leadership_checks.cc
    coordinators/make_coordinators.cc
    data/append_lane.cc
    data/commit_split.cc
    data/commit_writer.cc
    data/dispatcher.cc
    data/fence_gate.cc
    data/fetch_session.cc
    data/forward_session.cc
    data/marker_writer.cc
    data/open_transaction_reporter.cc
    data/partition_reads.cc
    data/produce_session.cc
    data/read_end.cc
    data/subscription.cc
    data/transaction_gate.cc
    disk/disk_fitness.cc
    disk/disk_space_gate.cc
    disk/disk_watch.cc
    disk/log_stats.cc
    groups/backlogs.cc
    groups/classic_calls.cc
    groups/classic_waits.cc
    groups/consumer_heartbeat.cc
    groups/describe_group.cc
    groups/group_access.cc
    groups/group_calls.cc
    groups/group_commits.cc
    groups/group_lag.cc
    groups/group_maintenance.cc
    groups/group_offsets.cc
    groups/group_participant.cc
    groups/group_rules.cc
    groups/group_stream.cc
    groups/joins.cc
    groups/offset_resolver.cc
    groups/polled_records.cc
    groups/polls.cc
    groups/subscriptions.cc
    groups/topic_regex.cc
    locks/fence_calls.cc
    locks/key_watches.cc
    locks/local_copies.cc
    locks/lock_calls.cc
    locks/lock_handler.cc
    locks/lock_stream.cc
    locks/lock_waits.cc
    messages/copy_info.cc
    messages/describe.cc
    messages/paging.cc
    replicas/leader_table.cc
    replicas/leader_waits.cc
    replicas/log_sizes.cc
    replicas/replicas.cc
    routing/authorizer.cc
    routing/call_board.cc
    routing/coordinator_router.cc
    routing/retry.cc
    transactions/commit_handler.cc
    transactions/coordinator_client.cc
    transactions/describe_transaction.cc
    transactions/marker_sender.cc
    transactions/participants.cc
    transactions/request_checks.cc
    transactions/transaction_calls.cc
    transactions/transaction_driver.cc
    wiring/broker.cc
    wiring/cluster_life.cc
    wiring/member.cc
  HEADERS messages
  PUBLIC flotilla_groups flotilla_metadata flotilla_partition flotilla_locks flotilla_queues flotilla_transactions flotilla_errors flotilla_messages
  PRIVATE flotilla_partitioner flotilla_produce_split flotilla_security ${FLOTILLA_RE2})
