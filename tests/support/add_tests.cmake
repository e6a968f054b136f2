# The functions with which a subject's tests.cmake adds its tests. tests/README.md explains the labels.
#
# While tests/CMakeLists.txt includes that file, `subject` is its name and `here` its folder. A script's path is relative to that folder.

# For the commands of tests.
set(memberd $<TARGET_FILE:memberd>)
set(memberctl $<TARGET_FILE:memberctl>)
set(programs $<TARGET_FILE_DIR:memberctl>)
set(haproxy_servers ${PROJECT_SOURCE_DIR}/cli/packaging/examples/haproxy-servers)
set(go ${CMAKE_BINARY_DIR}/system/go)  # The system tests share the programs that they build there.
set(debian_python /usr/bin/python3)  # Users of our packages have these tools.
set(debian_tools /usr/bin/cmake /usr/bin/g++)
# This build's compiler as one word, with the libstdc++ that tools.cmake has chosen.
set(compiler ${CMAKE_CURRENT_BINARY_DIR}/c++)
list(TRANSFORM MEMBERD_LIBSTDCXX_FLAG REPLACE ".+" "'\\0'" OUTPUT_VARIABLE flag)
file(GENERATE OUTPUT ${compiler}
     CONTENT "#!/bin/sh\nLD_RUN_PATH='${MEMBERD_LIBSTDCXX_RPATH}' exec '${CMAKE_CXX_COMPILER}' ${CMAKE_CXX_COMPILER_ARG1} ${flag} \"$@\"\n"
     FILE_PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
# Some tests make packages of the build, or would take hours without optimisation.
string(REGEX MATCH "Rel" is_release_build "${CMAKE_BUILD_TYPE}")

function(memberd_add_program name)
  add_executable(${name} ${ARGN})
  target_link_libraries(${name} PRIVATE ${MEMBERD_TESTED} memberd_guards memberd_test_paths nlohmann_json::nlohmann_json cppzmq)
endfunction()

# Every test passes here. It gets its subject as a second label, and can import the package `tests`. Exit code 77 is a skip.
function(memberd_add_test test label timeout)
  add_test(NAME ${test} COMMAND ${ARGN})
  set_tests_properties(${test} PROPERTIES LABELS "${label};${subject}" TIMEOUT ${timeout} SKIP_RETURN_CODE 77
                                          ENVIRONMENT_MODIFICATION PYTHONPATH=path_list_prepend:${PROJECT_SOURCE_DIR})
  if(MEMBERD_PYTHON IN_LIST ARGN)
    memberd_needs_packages(${test} python)
  endif()
  if(label MATCHES "^(unit|sim|net)$")
    string(REGEX MATCHALL "TARGET_FILE:[^>]+" needed "${ARGN}")
    list(TRANSFORM needed REPLACE "TARGET_FILE:" "")
    if(label STREQUAL "net")
      list(APPEND needed memberd memberctl)
    endif()
    set_property(TEST ${test} PROPERTY MEMBERD_PROGRAMS ${needed})
    foreach(target ${needed})
      add_dependencies(subject_${subject} ${target})
    endforeach()
  endif()
endfunction()

function(memberd_add_command label name)
  memberd_add_test(${label}:${name} ${label} 900 ${ARGN})
endfunction()

function(memberd_add_script label name script)
  memberd_add_command(${label} ${name} ${MEMBERD_PYTHON} ${here}/${script} ${ARGN})
endfunction()

# A background test only computes, so load can't change its result. With a low priority, it uses the time in which other tests wait.
# Background tests begin first, but at most one per core runs at a time: the other slots of ctest stay free.
cmake_host_system_information(RESULT cores QUERY NUMBER_OF_LOGICAL_CORES)
set(CTEST_RESOURCE_SPEC_FILE ${CMAKE_BINARY_DIR}/test-resources.json CACHE INTERNAL "")
file(CONFIGURE OUTPUT ${CTEST_RESOURCE_SPEC_FILE}
     CONTENT [[{"version": {"major": 1, "minor": 0}, "local": [{"cores": [{"id": "all", "slots": @cores@}]}]}]])
function(memberd_run_in_background test)
  set_tests_properties(${test} PROPERTIES TIMEOUT 3600 COST 200 RESOURCE_GROUPS cores:1)
  # AddressSanitizer finds the same faults with fewer frames of each allocation. To see more, run the program by hand.
  set_property(TEST ${test} APPEND PROPERTY ENVIRONMENT_MODIFICATION "ASAN_OPTIONS=string_append::malloc_context_size=3")
endfunction()

function(memberd_add_background_test label name)
  memberd_add_command(${label} ${name} nice ${ARGN})
  memberd_run_in_background(${label}:${name})
endfunction()

# Plain `tests/run` leaves these tests out, and the CI runs them.
function(memberd_mark_long)
  set_property(TEST ${ARGN} APPEND PROPERTY LABELS long)
endfunction()

# The CI leaves these tests out too, and `tests/release` runs them. Keep a short case of each as another test.
function(memberd_mark_release)
  set_property(TEST ${ARGN} APPEND PROPERTY LABELS release)
endfunction()

# Names further Debian packages that a test needs. packages.cmake must look for them.
function(memberd_needs_packages test)
  set_property(TEST ${test} APPEND PROPERTY MEMBERD_PACKAGES ${ARGN})
endfunction()

# A system test that the CI runs. `seconds` is about how long it takes. The longest begin first.
function(memberd_add_ci_system_test name seconds script)
  memberd_add_test(system:${name} system 1200 ${MEMBERD_PYTHON} ${here}/${script} ${ARGN})
  set_tests_properties(system:${name} PROPERTIES COST ${seconds})
endfunction()

# The same for the release check.
function(memberd_add_system_test name)
  memberd_add_ci_system_test(${name} ${ARGN})
  memberd_mark_release(system:${name})
endfunction()

function(memberd_add_slow_test name timeout)
  memberd_add_test(system:${name} slow ${timeout} ${ARGN})
endfunction()

function(memberd_add_slow_script name timeout script)
  memberd_add_slow_test(${name} ${timeout} ${MEMBERD_PYTHON} ${here}/${script} ${ARGN})
endfunction()

function(memberd_add_model name)
  memberd_add_test(system:${name} model 14400 ${ARGN})
endfunction()
