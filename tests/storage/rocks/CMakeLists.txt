# What only this implementation has. Rules of the interface are in ../suite, bad disks in ../faults.
flotilla_test(
  rocks_store_test
  SOURCES data_directory_test.cc
          format_test.cc
          rocks_store_test.cc
          turns_test.cc
          wal_file_system_test.cc
  LIBRARIES flotilla_rocks flotilla_faults)
