flotilla_test(errors_test SOURCES catalogue_test.cc error_codec_test.cc text_test.cc HEADERS message_tests LIBRARIES flotilla_errors)
