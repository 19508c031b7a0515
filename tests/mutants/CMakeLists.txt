# The mutation tests themselves are run.sh, which builds its own tree.
flotilla_background_test(mutants.PatchesApply ${CMAKE_CURRENT_SOURCE_DIR}/check_patches.sh)
