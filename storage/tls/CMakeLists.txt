# Certificates and keys, for the daemon and for clients. OpenSSL shows in the .cc files here, and nowhere else.
find_package(OpenSSL REQUIRED)
flotilla_library(
  flotilla_tls
  SOURCES certificate.cc chain.cc digests.cc issue.cc key_files.cc key_watch.cc revocation.cc trust.cc
  PUBLIC flotilla_base
  PRIVATE OpenSSL::Crypto)
