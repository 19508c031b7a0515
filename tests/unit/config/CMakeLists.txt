flotilla_test(
  config_test
  SOURCES address_test.cc
          load_test.cc
          messages_test.cc
          print_test.cc
          text_form_test.cc
          values_test.cc
          yaml_document_test.cc
  LIBRARIES flotilla_config)
target_compile_definitions(config_test PRIVATE FLOTILLA_SHIPPED_CONFIG="${PROJECT_SOURCE_DIR}/deploy/flotilla.yaml")
