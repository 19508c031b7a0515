flotilla_library(flotilla_raft_core
  SOURCES
    core/configuration.cc
    core/election.cc
    core/membership.cc
    core/messages.cc
    core/progress.cc
    core/raft_core.cc
    core/raft_log.cc
    core/reads.cc
    core/replication.cc
    core/survivor.cc
  PUBLIC flotilla_log)

# The driver: many groups of one node on a log store and a transport.
flotilla_library(
  flotilla_raft
  SOURCES
    node/group.cc
    node/group_apply.cc
    node/group_snapshots.cc
    node/group_writes.cc
    node/heartbeat_hub.cc
    node/node_context.cc
    node/peer_outbox.cc
    node/raft_host.cc
    node/snapshot_sender.cc
    node/thread_executor.cc
    node/thread_pool.cc
  PUBLIC flotilla_raft_core flotilla_log)
# Designated initializers leave out what keeps its default.
