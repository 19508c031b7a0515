flotilla_test(schemas_test SOURCES formats_test.cc registry_test.cc LIBRARIES flotilla_schemas)
