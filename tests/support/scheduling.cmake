# Which tests run side by side.
#
# Scenes on real nodes mostly wait, so a processor has room for more than one. tests/run.sh therefore gives ctest four slots per processor
# for the default set (`--parallel 8` on two), and each test takes as many slots (PROCESSORS) as its kind needs. ctest starts the kinds in
# this order (COST, highest first), and skips a test that does not fit into the free slots:
#
#   kind        slots  what
#   busy        3      computes all the time: the small tests
#   exclusive   3      a scene that checks timing or loads the machine; only one runs at a time
#   light       2      a scene with next to no load
#   scene       2      any other scene
#   background  1      computes at the lowest priority and checks no timing
#
# On two processors, two small tests run beside one light scene. After the small tests, one exclusive scene runs beside two other scenes
# and one background test.
#
# Nodes with sanitizers compute more, so there ctest gets three slots per processor.
set(FLOTILLA_BUSY_SLOTS 3)
set(FLOTILLA_SCENE_SLOTS 2)

# flotilla_schedule(TEST busy|exclusive|light|scene|background)
function(flotilla_schedule name kind)
  if(kind STREQUAL "busy")
    set(properties PROCESSORS ${FLOTILLA_BUSY_SLOTS})
  elseif(kind STREQUAL "exclusive")
    set(properties COST -1 PROCESSORS ${FLOTILLA_BUSY_SLOTS} RESOURCE_LOCK cluster)
  elseif(kind STREQUAL "light")
    set(properties COST -2 PROCESSORS ${FLOTILLA_SCENE_SLOTS})
  elseif(kind STREQUAL "scene")
    set(properties COST -3 PROCESSORS ${FLOTILLA_SCENE_SLOTS})
  elseif(kind STREQUAL "background")
    set(properties COST -4)
  else()
    message(FATAL_ERROR "flotilla_schedule(${name}): unknown kind '${kind}'; use busy, exclusive, light, scene or background")
  endif()
  set_tests_properties(${name} PROPERTIES ${properties})
endfunction()
