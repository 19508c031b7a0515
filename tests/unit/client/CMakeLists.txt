# A broker in memory behind a real port, for the client library and the program.
find_library(GRPC_REFLECTION_LIBRARY grpc++_reflection REQUIRED)
flotilla_library(
  flotilla_fake_broker
  SOURCES fake_broker.cc fake_groups.cc
  HEADERS none
  PUBLIC flotilla_messages
  PRIVATE flotilla_client flotilla_proto ${GRPC_REFLECTION_LIBRARY})
flotilla_unoptimized(flotilla_fake_broker)

flotilla_test(
  client_test
  SOURCES client_test.cc
          cluster_view_test.cc
          failure_detector_test.cc
          group_consumer_test.cc
          group_places_test.cc
          produce_clock_test.cc
          produce_lane_test.cc
          record_wire_test.cc
  HEADERS message_tests
  LIBRARIES flotilla_client flotilla_messages flotilla_fake_broker flotilla_proto)
