flotilla_test(
  security_test
  SOURCES access_transfer_test.cc gate_test.cc identity_test.cc impersonation_test.cc kafka_acls_test.cc permission_test.cc
          provider_users_test.cc queue_rules_test.cc quotas_test.cc resolution_test.cc scram_test.cc transaction_rules_test.cc warnings_test.cc
  HEADERS message_tests
  LIBRARIES flotilla_security flotilla_metadata_scene)
