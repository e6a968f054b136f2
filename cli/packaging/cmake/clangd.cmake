# A build in build/, or in a preset's folder there, also writes build/clangd/compile_commands.json. The step precedes the detector, which
# every program needs.
set(builds ${PROJECT_SOURCE_DIR}/build)
cmake_path(GET PROJECT_BINARY_DIR PARENT_PATH above)
find_program(MEMBERD_ANY_PYTHON python3)
if((PROJECT_BINARY_DIR STREQUAL builds OR above STREQUAL builds) AND MEMBERD_ANY_PYTHON AND NOT CMAKE_CROSSCOMPILING)
  add_custom_command(OUTPUT clangd.stamp DEPENDS ${PROJECT_BINARY_DIR}/compile_commands.json tests/clangd_commands.py VERBATIM
                     COMMAND ${MEMBERD_ANY_PYTHON} ${PROJECT_SOURCE_DIR}/tests/clangd_commands.py ${PROJECT_BINARY_DIR} ${builds}
                     COMMAND ${CMAKE_COMMAND} -E touch clangd.stamp)
  add_custom_target(clangd_commands DEPENDS clangd.stamp)
  add_dependencies(memberd_detector clangd_commands)
endif()
