# The CLI's text formats: records, times, sizes and lines of input. The gateway's HTTP routes read and write the same formats.

flotilla_library(
  flotilla_text
  SOURCES encoding.cc json_text.cc record_text.cc text.cc text_input.cc
  PUBLIC flotilla_client
  PRIVATE flotilla_config_syntax)
