# The parts that know no Raft host are for every simulation; the one of the Raft module is built of them.
flotilla_library(flotilla_sim_parts
  SOURCES
    chronicle.cc
    command.cc
    coverage.cc
    event_queue.cc
    invariants_election.cc
    invariants_log.cc
    invariants_machine.cc
    network.cc
    parts.cc
    trace.cc
  PUBLIC flotilla_raft_core)

# Many seeds, and the command, for every simulation.
flotilla_library(flotilla_sim_campaign SOURCES campaign.cc command_line.cc run_apart.cc shrink.cc tally.cc PUBLIC flotilla_sim_parts)

if(NOT TARGET flotilla_raft)
  return()
endif()

# Machines, whatever runs on them.
flotilla_library(flotilla_sim_computer SOURCES computer.cc PUBLIC flotilla_sim_parts flotilla_raft flotilla_memory_store)

flotilla_library(flotilla_sim
  SOURCES
    clients.cc
    machine.cc
    nemesis.cc
    node.cc
    operators.cc
    simulation.cc
    swarm.cc
    world.cc
    world_calls.cc
  PUBLIC flotilla_sim_computer)

flotilla_test(
  sim_test
  SOURCES campaign_test.cc
          event_queue_test.cc
          invariants_test.cc
          machine_test.cc
          network_test.cc
          shrink_test.cc
          simulation_test.cc
  LIBRARIES flotilla_sim_parts flotilla_sim_campaign flotilla_sim)
flotilla_binary(flotilla-sim SOURCES flotilla_sim.cc LIBRARIES flotilla_sim flotilla_sim_campaign)

# The default set's share: the first seeds. The longer run is the set `sim`.
# It stops after three minutes, so it would cover few seeds as a background test. It is the longest test and starts first.
set(first_seeds 1..4000)
if(FLOTILLA_SANITIZE) # fewer, and other ones for each commit
  math(EXPR last "${FLOTILLA_SEED} + 99")
  set(first_seeds ${FLOTILLA_SEED}..${last})
endif()
add_test(NAME sim.FirstSeeds COMMAND flotilla-sim --seeds ${first_seeds} --minutes 3 --jobs 1)
set_tests_properties(sim.FirstSeeds PROPERTIES LABELS unit TIMEOUT 1200 COST 1000)
flotilla_schedule(sim.FirstSeeds busy)

# flotilla_long_simulation(NAME program argument...): a test of the set `sim`. It starts no seed after FLOTILLA_SIM_MINUTES.
flotilla_setting(FLOTILLA_SIM_MINUTES 30)
function(flotilla_long_simulation name)
  add_test(NAME ${name} COMMAND ${ARGN} --minutes ${FLOTILLA_SIM_MINUTES} --jobs 2)
  math(EXPR timeout "${FLOTILLA_SIM_MINUTES} * 60 + 600")
  set_tests_properties(${name} PROPERTIES LABELS sim TIMEOUT ${timeout} PROCESSORS 2)
endfunction()
set(coverage "")
if(FLOTILLA_SIM_MINUTES GREATER_EQUAL 30) # a shorter run does not meet the rarest faults
  set(coverage --coverage)
endif()
flotilla_long_simulation(sim.Long flotilla-sim --from ${FLOTILLA_SEED} ${coverage})

if(TARGET flotilla_broker)
  add_subdirectory(broker)
endif()
