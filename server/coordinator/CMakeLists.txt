# The coordinator runtime, and the kinds of state that it runs.
add_subdirectory(runtime)
add_subdirectory(groups)
add_subdirectory(locks)
add_subdirectory(queues)
add_subdirectory(transactions)
