include(support/python.cmake) # flotilla_python_test

# There are some sixty programs to link. What ships keeps the system's linker. So does ThreadSanitizer's build: mold exports
# the symbols that support/sanitizers/tsan.map hides.
find_program(FLOTILLA_MOLD mold)
if(FLOTILLA_MOLD AND NOT FLOTILLA_SANITIZE MATCHES "thread")
  add_link_options(-fuse-ld=mold)
endif()

# support first: its libraries are for the other folders.
set(folders support unit unit/server_rpc proto storage raft raft_node sim crash mutants fuzz bench examples cluster console clients kafka
            schemas oidc torture abuse deploy kubernetes lint)
if(FLOTILLA_SANITIZE MATCHES "thread")
  list(REMOVE_ITEM folders proto raft sim fuzz) # their programs have one thread
endif()
foreach(folder IN LISTS folders)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
