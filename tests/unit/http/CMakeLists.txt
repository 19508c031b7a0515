flotilla_test(
  http_test
  SOURCES http_server_test.cc
          latency_histogram_test.cc
          metrics_test.cc
          pages_test.cc
  LIBRARIES flotilla_metrics flotilla_http)
