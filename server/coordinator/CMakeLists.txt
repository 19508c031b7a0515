# The state that a coordinator owns, as values and rules: no gRPC, no log, no clock.
add_subdirectory(groups)
add_subdirectory(locks)
