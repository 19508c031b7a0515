# Sign-in against real identity providers. flotilla_cluster_test is defined in tests/cluster.
if(TARGET flotillad AND TARGET flotilla_cli)
  flotilla_cluster_test(oidc_sign_in_test sign_in_test.py clients exclusive)
  set_property(TEST oidc_sign_in_test APPEND PROPERTY LABELS oidc) # CI runs this label
  flotilla_cluster_test(oidc_keycloak_test keycloak_test.py kafka exclusive)
  set_tests_properties(oidc_keycloak_test PROPERTIES TIMEOUT 1800)
endif()
