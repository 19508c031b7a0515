# The listener. libcpp-httplib-dev has no CMake files. What its pkg-config file defines has to be defined here: the library
# was built with it, and its classes have other sizes without.
find_library(FLOTILLA_HTTPLIB cpp-httplib REQUIRED)
flotilla_library(
  flotilla_http
  SOURCES connection.cc http_server.cc
  PUBLIC flotilla_metrics
  PRIVATE ${FLOTILLA_HTTPLIB})
target_compile_definitions(
  flotilla_http PRIVATE CPPHTTPLIB_OPENSSL_SUPPORT CPPHTTPLIB_ZLIB_SUPPORT CPPHTTPLIB_BROTLI_SUPPORT)
