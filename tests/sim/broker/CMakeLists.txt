# The whole broker but its gRPC ports and RocksDB.
flotilla_library(flotilla_broker_sim
  SOURCES
    batches.cc
    bucket.cc
    classic_members.cc
    commit_clients.cc
    connections.cc
    copy_clients.cc
    copy_ledger.cc
    end_check.cc
    access_clients.cc
    group_workers.cc
    key_users.cc
    ledger.cc
    lockers.cc
    machine.cc
    movers.cc
    moves_watch.cc
    nemesis.cc
    onlookers.cc
    operators.cc
    orchestrator.cc
    peer_ports.cc
    producers.cc
    queue_clients.cc
    queue_ledger.cc
    readers.cc
    refusals.cc
    rescuers.cc
    simulation.cc
    swarm.cc
    compacted_topic_client.cc
    tier_auditor.cc
    transaction_auditor.cc
    transaction_client.cc
    transaction_ledger.cc
    transactional_producer.cc
    upgraders.cc
    volume.cc
    volume_auditor.cc
    volume_operator.cc
    volume_workload.cc
    wires.cc
    witness.cc
    world.cc
  HEADERS light
  PUBLIC flotilla_sim_campaign flotilla_sim_computer flotilla_broker
  PRIVATE flotilla_client_codec flotilla_kafka_wire flotilla_partitioner flotilla_queues lz4 zstd)

flotilla_binary(flotilla-broker-sim SOURCES flotilla_broker_sim.cc LIBRARIES flotilla_broker_sim)

flotilla_test(
  sim_broker_test
  SOURCES copy_ledger_test.cc
          ledger_test.cc
          queue_ledger_test.cc
          simulation_test.cc
          transaction_ledger_test.cc
  HEADERS message_tests
  LIBRARIES flotilla_broker_sim)

# The default set has the first COUNT seeds of a workload, and the set `sim` LONG_COUNT from FLOTILLA_SEED. FIRST is the first seed of the
# workload's range (README.md). A sanitizer is ten times as slow, so it gets a 20th of the seeds, and other ones for each commit.
function(flotilla_broker_workload name first count long_count)
  math(EXPR from "${first} - 1 + ${FLOTILLA_SEED}")
  math(EXPR last "${from} - 1 + ${long_count}")
  flotilla_long_simulation(sim.Broker${name}Long flotilla-broker-sim --seeds ${from}..${last})
  if(FLOTILLA_SANITIZE)
    set(first ${from})
    math(EXPR count "(${count} + 19) / 20")
  endif()
  math(EXPR last "${first} - 1 + ${count}")
  flotilla_background_test(sim.Broker${name} flotilla-broker-sim --seeds ${first}..${last} --jobs 1)
endfunction()

set(first_seeds --seeds 1..600 --coverage) # that meet every fault
if(FLOTILLA_SANITIZE)
  math(EXPR last "${FLOTILLA_SEED} + 9")
  set(first_seeds --seeds ${FLOTILLA_SEED}..${last})
endif()
flotilla_background_test(sim.BrokerFirstSeeds flotilla-broker-sim ${first_seeds} --jobs 1)
flotilla_long_simulation(sim.BrokerLong flotilla-broker-sim --from ${FLOTILLA_SEED} ${coverage})
flotilla_broker_workload(Groups 10000001 100 1000)
flotilla_broker_workload(Tables 20000001 100 1000)
flotilla_broker_workload(Retention 30000001 100 1000)
flotilla_broker_workload(Paths 40000001 60 3000)
flotilla_broker_workload(Permissions 50000001 50 1000)
flotilla_broker_workload(ClassicGroups 60000001 50 1000)
flotilla_broker_workload(Transactions 70000001 40 1000)
flotilla_broker_workload(Copies 80000001 40 1000)
flotilla_broker_workload(Queues 90000001 40 1000)
flotilla_broker_workload(SelfHealing 100000001 20 1000)
flotilla_broker_workload(Tiering 110000001 100 1000)
flotilla_broker_workload(VolumeFaults 120000001 100 1000)
flotilla_broker_workload(Machines 130000001 2 40)
flotilla_broker_workload(Racks 140000001 100 1000)
