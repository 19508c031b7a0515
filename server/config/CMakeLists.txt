flotilla_library(
  flotilla_config
  SOURCES apply.cc config.cc load.cc print.cc relations.cc schema.cc
  HEADERS light
  PUBLIC flotilla_base flotilla_config_syntax)
