# The daemon, in parts. Each folder is a library of its own; rpc holds the only gRPC code.
foreach(folder errors config metadata tier partition coordinator security broker rpc daemon)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
