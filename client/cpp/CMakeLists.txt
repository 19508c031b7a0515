# The C++ client library. gRPC shows in connection.cc alone.
flotilla_library(
  flotilla_client
  SOURCES client.cc
          cluster_view.cc
          compacted_topic.cc
          compression.cc
          connection.cc
          consumer.cc
          consumer_core.cc
          coordination.cc
          discovery.cc
          error.cc
          failure_detector.cc
          group_consumer.cc
          group_consumer_core.cc
          group_membership.cc
          group_places.cc
          identity.cc
          key_watch.cc
          node_monitor.cc
          produce_batch.cc
          produce_encoder.cc
          produce_lane.cc
          produce_wire.cc
          producer.cc
          producer_core.cc
          producer_timer.cc
          queue.cc
          queue_wire.cc
          queue_worker.cc
          record_cursor.cc
          record_set_writer.cc
          record_size.cc
          tls.cc
          topics.cc
          transaction.cc
          transactional_ids.cc
          transactional_member.cc
  HEADERS messages
  PUBLIC flotilla_base flotilla_tls
  PRIVATE flotilla_methods flotilla_partitioner gRPC::grpc++ flotilla_compression)
