flotilla_test(
  storage_faults_test
  SOURCES damage_test.cc
          disk_space_test.cc
          failing_disk_test.cc
          fault_file_system_test.cc
          overtaken_reader_test.cc
          power_cut_test.cc
          stopped_store_test.cc
          write_once_test.cc
          write_stages_test.cc
  TIMEOUT 300
  LIBRARIES flotilla_faults flotilla_rocks flotilla_workload)
