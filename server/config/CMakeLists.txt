flotilla_library(
  flotilla_config
  SOURCES apply.cc config.cc load.cc print.cc relations.cc schema.cc
  HEADERS none # with precompiled headers GCC 12 warns of what the standard library does with strings here
  PUBLIC flotilla_base flotilla_config_syntax)
