# Writes the definitions of deploy/service/version.h. It runs in every build, and touches OUTPUT only if the text differs.
#
#   cmake -DVERSION=1.2.3 -DROOT=DIR -DOUTPUT=FILE -P version.cmake
cmake_minimum_required(VERSION 3.25...4.4)

set(commit unknown)
if(EXISTS ${ROOT}/.git) # or git would name the commit of a repository around ROOT
  execute_process(COMMAND git describe --always --dirty --abbrev=12 --exclude=* WORKING_DIRECTORY ${ROOT}
                  OUTPUT_VARIABLE described OUTPUT_STRIP_TRAILING_WHITESPACE RESULT_VARIABLE status ERROR_QUIET)
  if(status EQUAL 0)
    set(commit ${described})
  endif()
endif()

file(CONFIGURE OUTPUT ${OUTPUT} @ONLY CONTENT [[
#include "deploy/service/version.h"

std::string flotilla::SoftwareVersion() { return "@VERSION@"; }
std::string flotilla::SourceCommit() { return "@commit@"; }
]])
