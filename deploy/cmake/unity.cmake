# Compiles several sources of a target as one. Most of a source's time goes into the templates of its headers, which the compiler
# instantiates again for each unit.
#
# Sources keep their private names: two sources share a unit only if neither uses a name from the other's anonymous namespace. Names
# are found by the layout that clang-format gives, when CMake runs. So after a "redefinition" in a unit, run CMake again. The source
# property SKIP_UNITY_BUILD_INCLUSION keeps a source apart.

set(FLOTILLA_UNIT_SOURCES_MAX 36 CACHE STRING "Larger units make a clean build faster, and a small change slower")
set(FLOTILLA_UNITY_EXCLUDE "" CACHE STRING "Sources to compile on their own, because they will change often; paths from the root")

# Sets `private` to the names that the file declares in anonymous namespaces, and `used` to all its unqualified names.
function(flotilla_read_names file private used)
  set(name "k?[A-Z][A-Za-z0-9_]*") # of a type, a function or a constant
  file(READ ${file} text)
  string(REGEX REPLACE "\"[^\"\n]*\"" "" text "${text}")
  string(REPLACE "\n}  // namespace\n" "\n@\n" text "${text}")
  string(REGEX REPLACE "//[^\n]*|\n[A-Z_0-9]+\\(" "" text "${text}") # comments, and macros such as TEST
  string(REGEX REPLACE "[][;]" "=" text "${text}") # these would cut CMake's lists

  string(REGEX MATCHALL "\nnamespace {[^@]*|\n(static|constexpr|using) [^\n]*" anonymous "${text}")
  string(REGEX MATCHALL "\n[a-zA-Z=][^\n({]*[({]?" declarations "${anonymous}")
  set(names "")
  foreach(declaration IN LISTS declarations)
    if(declaration MATCHES "[ \n](${name}|operator[<=]+)( final| :| ?[({=])")
      list(APPEND names ${CMAKE_MATCH_1})
    endif()
  endforeach()
  set(${private} "${names}" PARENT_SCOPE)

  string(REGEX REPLACE "(\nusing [a-z:]*)::" "\\1 " text "${text}")
  string(REGEX MATCHALL "[^A-Za-z0-9_.>:](${name}|operator[<=]+)" names "${text}")
  list(TRANSFORM names REPLACE "^[^A-Za-z]" "")
  list(REMOVE_DUPLICATES names)
  set(${used} "${names}" PARENT_SCOPE)
endfunction()

# Sets `result` to whether two lists have an item in common.
function(flotilla_lists_meet first second result)
  set(rest "${first}")
  list(REMOVE_ITEM rest ${second})
  string(COMPARE NOTEQUAL "${rest}" "${first}" meet)
  set(${result} ${meet} PARENT_SCOPE)
endfunction()

# flotilla_write_unit(PATH source...): writes a unit that includes these sources. CMake's own units would name them by absolute paths,
# which differ between clones.
function(flotilla_write_unit path)
  list(TRANSFORM ARGN REPLACE ".+" "#include \"\\0\"\n")
  list(JOIN ARGN "" includes)
  file(CONFIGURE OUTPUT ${path} CONTENT "${includes}" @ONLY)
endfunction()

# Puts each source of the target into the first unit that has room and no name in its way.
function(flotilla_unite target)
  get_target_property(sources ${target} SOURCES)
  set(candidates ${sources})
  list(FILTER candidates INCLUDE REGEX "^[^/].*\\.cc$") # a whole path is generated, or another folder's
  list(LENGTH candidates count)
  if(count LESS 2)
    return()
  endif()
  file(RELATIVE_PATH folder ${PROJECT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR})
  foreach(source IN LISTS candidates)
    # These lines change the meaning of the sources that follow. The kernel's headers contradict those of the C library.
    file(STRINGS ${source} far_reaching REGEX "^(namespace [a-z0-9_]+ =|using namespace flotilla|#include <linux/)")
    get_source_file_property(apart ${source} SKIP_UNITY_BUILD_INCLUSION)
    if(far_reaching OR apart OR "${folder}/${source}" IN_LIST FLOTILLA_UNITY_EXCLUDE)
      continue()
    endif()
    flotilla_read_names(${source} private used)
    foreach(unit RANGE 1 ${count})
      list(LENGTH sources_${unit} size)
      flotilla_lists_meet("${private}" "${used_${unit}}" disturbs)
      flotilla_lists_meet("${private_${unit}}" "${used}" disturbed)
      if(size LESS FLOTILLA_UNIT_SOURCES_MAX AND NOT disturbs AND NOT disturbed)
        list(APPEND sources_${unit} ${folder}/${source})
        list(APPEND private_${unit} ${private})
        list(APPEND used_${unit} ${used})
        list(REMOVE_ITEM sources ${source})
        break()
      endif()
    endforeach()
  endforeach()
  foreach(unit RANGE 1 ${count})
    if(sources_${unit})
      set(path ${CMAKE_CURRENT_BINARY_DIR}/units/${target}_${unit}.cc)
      flotilla_write_unit(${path} ${sources_${unit}})
      list(APPEND sources ${path})
    endif()
  endforeach()
  set_target_properties(${target} PROPERTIES SOURCES "${sources}")
  # GCC takes an included source for a header, where a member of a private type would be a mistake.
  target_compile_options(${target} PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
endfunction()
