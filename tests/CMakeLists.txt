include(support/python.cmake) # flotilla_python_test

# There are some sixty programs to link. What ships keeps the system's linker.
find_program(FLOTILLA_MOLD mold)
if(FLOTILLA_MOLD)
  add_link_options(-fuse-ld=mold)
endif()

# support first: its libraries are for the other folders.
foreach(folder support unit unit/server_rpc proto storage raft raft_node sim crash mutants fuzz bench examples cluster console clients kafka torture abuse deploy lint)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
