# The whole broker but its gRPC ports and RocksDB.
flotilla_library(flotilla_broker_sim
  SOURCES
    batches.cc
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
    transaction_auditor.cc
    transaction_client.cc
    transaction_ledger.cc
    transactional_producer.cc
    upgraders.cc
    wires.cc
    witness.cc
    world.cc
  HEADERS light
  PUBLIC flotilla_sim_campaign flotilla_sim_computer flotilla_broker
  PRIVATE flotilla_client_codec flotilla_partitioner flotilla_queues lz4 zstd)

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

# The default set's share: the first seeds, and everything on the list has to be met. The longer run is the set `sim`.
set(first_seeds --seeds 1..600 --coverage) # that meet every fault
if(FLOTILLA_SANITIZE) # one thread, ten times as slow
  set(first_seeds --seeds 1..100)
endif()
flotilla_background_test(sim.BrokerFirstSeeds flotilla-broker-sim ${first_seeds} --jobs 1)
flotilla_background_test(sim.BrokerGroups flotilla-broker-sim --seeds 10000001..10000100 --jobs 1)
flotilla_background_test(sim.BrokerTables flotilla-broker-sim --seeds 20000001..20000100 --jobs 1)
flotilla_background_test(sim.BrokerRetention flotilla-broker-sim --seeds 30000001..30000100 --jobs 1)
flotilla_background_test(sim.BrokerPaths flotilla-broker-sim --seeds 40000001..40000060 --jobs 1)
flotilla_background_test(sim.BrokerPermissions flotilla-broker-sim --seeds 50000001..50000050 --jobs 1)
flotilla_background_test(sim.BrokerClassicGroups flotilla-broker-sim --seeds 60000001..60000050 --jobs 1)
flotilla_background_test(sim.BrokerTransactions flotilla-broker-sim --seeds 70000001..70000040 --jobs 1)
flotilla_background_test(sim.BrokerCopies flotilla-broker-sim --seeds 80000001..80000040 --jobs 1)
flotilla_background_test(sim.BrokerQueues flotilla-broker-sim --seeds 90000001..90000040 --jobs 1)

# The set `sim`. A seed's range chooses its workload (README.md), and FLOTILLA_SEED is the position within each range.
flotilla_long_simulation(sim.BrokerLong flotilla-broker-sim --from ${FLOTILLA_SEED} ${coverage})
set(first ${FLOTILLA_SEED})
foreach(workload Groups Tables Retention Paths Permissions ClassicGroups Transactions Copies Queues)
  math(EXPR first "${first} + 10000000")
  math(EXPR last "${first} + 999")
  if(workload STREQUAL "Paths")
    math(EXPR last "${first} + 2999")
  endif()
  flotilla_long_simulation(sim.Broker${workload}Long flotilla-broker-sim --seeds ${first}..${last})
endforeach()
