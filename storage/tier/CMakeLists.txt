flotilla_library(
  flotilla_tier_format
  SOURCES format.cc manifest.cc names.cc partition_objects.cc stored_log.cc
  PUBLIC flotilla_log flotilla_object_store)
