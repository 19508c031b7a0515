# Compiles through ccache, so that another clone or work tree finds what this one compiled.
#
# No path of the tree may reach a cache key: ccache makes those on the command line relative, and units name their sources from the
# project's root. Depend mode spares a miss the second run of the preprocessor.
find_program(CCACHE_PROGRAM ccache)
set(ccache_settings CCACHE_BASEDIR=${PROJECT_SOURCE_DIR} CCACHE_NOHASHDIR=true CCACHE_DEPEND=true CCACHE_SLOPPINESS=time_macros)
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  list(APPEND ccache_settings CCACHE_PCH_EXTSUM=true)
  # CMake would also pass the header's source, by a path that ccache does not make relative.
  set(CMAKE_CXX_COMPILE_OPTIONS_USE_PCH -Xclang -include-pch -Xclang <PCH_FILE>)
endif()
if(CCACHE_PROGRAM AND NOT CMAKE_CXX_COMPILER_LAUNCHER)
  set(CMAKE_CXX_COMPILER_LAUNCHER env ${ccache_settings} ${CCACHE_PROGRAM})
endif()
# __FILE__ is the path from the project's root, with and without ccache.
file(RELATIVE_PATH root_from_build ${PROJECT_BINARY_DIR} ${PROJECT_SOURCE_DIR})
add_compile_options(-fmacro-prefix-map=${PROJECT_SOURCE_DIR}/= -fmacro-prefix-map=${root_from_build}=)

# A precompiled header has the paths of its tree, so ccache does not keep it, and must not hash it for the sources that use it. It hashes
# the file NAME.pch.sum instead. That can be constant, because clang lists the set's headers among the dependencies of each such source.
function(flotilla_cache_users_of headers_target)
  file(CONFIGURE OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/CMakeFiles/${headers_target}.dir/cmake_pch.hxx.pch.sum CONTENT "${headers_target}\n")
endfunction()
