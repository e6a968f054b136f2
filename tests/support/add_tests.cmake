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

# A test that only computes gives the same result under load. With a low priority, it uses the time in which other tests wait.
# At most one runs for each core, so that the other slots of ctest stay free.
cmake_host_system_information(RESULT cores QUERY NUMBER_OF_LOGICAL_CORES)
set(CTEST_RESOURCE_SPEC_FILE ${CMAKE_BINARY_DIR}/test-resources.json CACHE INTERNAL "")
file(CONFIGURE OUTPUT ${CTEST_RESOURCE_SPEC_FILE}
     CONTENT [[{"version": {"major": 1, "minor": 0}, "local": [{"cores": [{"id": "all", "slots": @cores@}]}]}]])
set(deterministic_labels unit sim model)

# memberd_declare(TEST LABEL SECONDS LOAD): every test passes here. LOAD is WAITS, COMPUTES or ALONE. selection.cmake lists the declarations.
function(memberd_declare test label seconds load)
  if(NOT seconds MATCHES "^[0-9]+$")
    message(FATAL_ERROR "${test} must declare its seconds, not '${seconds}'.")
  endif()
  math(EXPR timeout "1800 + 8 * ${seconds}")  # It only ends a test that hangs, also beside others or under a sanitizer.
  set_tests_properties(${test} PROPERTIES LABELS ${label} COST ${seconds} TIMEOUT ${timeout} MEMBERD_LOAD ${load} MEMBERD_SUBJECT "${subject}")
  if(load STREQUAL "ALONE")
    set_property(TEST ${test} PROPERTY RUN_SERIAL ON)
  elseif(load STREQUAL "COMPUTES")
    set_property(TEST ${test} PROPERTY RESOURCE_GROUPS cores:1)
    # AddressSanitizer finds the same faults with fewer frames of each allocation. To see more, run the program by hand.
    set_property(TEST ${test} APPEND PROPERTY ENVIRONMENT_MODIFICATION "ASAN_OPTIONS=string_append::malloc_context_size=3")
  endif()
endfunction()

# memberd_add_command(LABEL NAME SECONDS COMMAND... [COMPUTES | ALONE]): tests/README.md, "Add a test", explains the declaration.
#
# The test gets its subject as a second label, and can import the package `tests`. Exit code 77 is a skip.
function(memberd_add_command label name seconds)
  cmake_parse_arguments(PARSE_ARGV 3 its "COMPUTES;ALONE" "" "")
  set(command ${its_UNPARSED_ARGUMENTS})
  set(load WAITS)
  if(its_ALONE)
    set(load ALONE)
  elseif(its_COMPUTES OR label IN_LIST deterministic_labels)
    set(load COMPUTES)
  endif()
  # The programs of chaos/ take longer to compile than the short tests may, so no command with the label sim is short.
  set(is_short OFF)
  if((label STREQUAL "net" AND load STREQUAL "WAITS" AND seconds LESS_EQUAL 50) OR (label STREQUAL "unit" AND seconds LESS_EQUAL 5))
    set(is_short ON)
  elseif(label IN_LIST deterministic_labels)
    list(PREPEND command nice)
  endif()
  string(REGEX REPLACE "^(slow|model):" "system:" test ${label}:${name})
  add_test(NAME ${test} COMMAND ${command})
  memberd_declare(${test} ${label} ${seconds} ${load})
  set_property(TEST ${test} PROPERTY SKIP_RETURN_CODE 77)
  set_property(TEST ${test} APPEND PROPERTY LABELS ${subject})
  set_property(TEST ${test} APPEND PROPERTY ENVIRONMENT_MODIFICATION PYTHONPATH=path_list_prepend:${PROJECT_SOURCE_DIR})
  if(MEMBERD_PYTHON IN_LIST command)
    memberd_needs_packages(${test} python)
  endif()
  set(files "")
  foreach(word ${command})
    cmake_path(IS_PREFIX PROJECT_SOURCE_DIR ${word} is_ours)
    cmake_path(IS_PREFIX PROJECT_BINARY_DIR ${word} is_built)
    if(is_ours AND NOT is_built AND NOT word STREQUAL MEMBERD_PYTHON)
      list(APPEND files ${word})
    endif()
  endforeach()
  set_property(TEST ${test} PROPERTY MEMBERD_FILES ${files})
  if(label MATCHES "^(unit|sim|net)$")
    if(is_short)
      set_property(TEST ${test} APPEND PROPERTY LABELS short)
    endif()
    string(REGEX MATCHALL "TARGET_FILE:[^>]+" needed "${command}")
    list(TRANSFORM needed REPLACE "TARGET_FILE:" "")
    if(label STREQUAL "net")
      list(APPEND needed memberd memberctl)
    endif()
    memberd_needs_programs(${test} ${needed})
  endif()
endfunction()

function(memberd_add_script label name seconds script)
  memberd_add_command(${label} ${name} ${seconds} ${MEMBERD_PYTHON} ${here}/${script} ${ARGN})
endfunction()

# Names further targets that a unit, sim or net test needs, besides those in its command.
function(memberd_needs_programs test)
  set_property(TEST ${test} APPEND PROPERTY MEMBERD_PROGRAMS ${ARGN})
  foreach(target ${ARGN})
    add_dependencies(subject_${subject} ${target})
  endforeach()
endfunction()

# Names further Debian packages that a test needs. packages.cmake must look for them.
function(memberd_needs_packages test)
  set_property(TEST ${test} APPEND PROPERTY MEMBERD_PACKAGES ${ARGN})
endfunction()

# For tests that run beside the last release. The test that builds it runs once, before them.
function(memberd_needs_last_release)
  set_property(TEST ${ARGN} PROPERTY FIXTURES_REQUIRED system:last-release)
endfunction()
