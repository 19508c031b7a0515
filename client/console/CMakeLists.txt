# Bundles the web console. React and Chart.js are Debian's packages; nothing is downloaded.
find_program(FLOTILLA_ESBUILD esbuild REQUIRED)
set(FLOTILLA_NODE_PATH "/usr/share/nodejs:/usr/lib/nodejs" CACHE STRING "Directories with react, react-dom and chart.js")

set(dist ${CMAKE_CURRENT_BINARY_DIR}/dist)
set(files ${dist}/index.html ${dist}/console.js ${dist}/console.css ${dist}/icon.svg)
file(GLOB_RECURSE sources CONFIGURE_DEPENDS src/*)
add_custom_command(
  OUTPUT ${files}
  COMMAND ${CMAKE_COMMAND} -E env NODE_PATH=${FLOTILLA_NODE_PATH} ${FLOTILLA_ESBUILD} src/main.tsx --bundle --minify --target=es2020
          --jsx=automatic --log-level=warning --outfile=${dist}/console.js
  COMMAND ${CMAKE_COMMAND} -E copy src/index.html src/icon.svg ${dist}
  DEPENDS ${sources} tsconfig.json
  WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR}
  COMMENT "Bundling the web console"
  VERBATIM)
add_custom_target(flotilla_console_bundle DEPENDS ${files})

set(FLOTILLA_CONSOLE_DIR ${dist} PARENT_SCOPE)
set(FLOTILLA_CONSOLE_FILES ${files} PARENT_SCOPE)
