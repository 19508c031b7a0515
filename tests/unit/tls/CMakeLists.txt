flotilla_test(tls_test SOURCES issue_test.cc key_files_test.cc trust_test.cc LIBRARIES flotilla_tls)
