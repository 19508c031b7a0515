find_package(OpenSSL REQUIRED)
flotilla_test(tls_test SOURCES chain_test.cc issue_test.cc key_files_test.cc trust_test.cc LIBRARIES flotilla_tls OpenSSL::Crypto)
