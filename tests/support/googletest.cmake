# The programs of GoogleTest, which take each SUBJECT/LABEL/*_test.cpp. There are four kinds: unit, sim, net and member. The last has the
# label net too, but its tests are members themselves.
#
# A complete run uses one program of each kind, such as unit_tests, because each further program would compile the same templates again.
# `tests/run SUBJECT` builds programs with that subject's tests alone, such as ring_unit_tests, which only `ctest -C subject` runs.
set(subjects_of_members embedded sharding)
set(googletest_kinds unit sim net)
if(TARGET memberd::member)
  list(APPEND googletest_kinds member)
endif()

function(memberd_find_tests result kind)
  set(label ${kind})
  set(subjects ${ARGN})
  list(JOIN subjects_of_members "|" members)
  if(kind STREQUAL "member")
    set(label net)
    list(FILTER subjects INCLUDE REGEX "^(${members})$")
  elseif(kind STREQUAL "net")
    list(FILTER subjects EXCLUDE REGEX "^(${members})$")
  endif()
  set(found "")
  foreach(subject ${subjects})
    file(GLOB sources CONFIGURE_DEPENDS ${subject}/${label}/*_test.cpp)
    list(APPEND found ${sources})
  endforeach()
  list(SORT found COMPARE FILE_BASENAME)  # So a file keeps its place in the unity build when it moves to another subject.
  set(${result} ${found} PARENT_SCOPE)
endfunction()

function(memberd_add_googletest program kind)
  memberd_find_needs(${ARGN})
  if(kind STREQUAL "member")  # As the programs of users, it links only what it needs to be a member.
    set(needed_libraries memberd::testing)
  elseif(kind STREQUAL "net" OR memberd_transport IN_LIST needed_libraries)
    list(APPEND needed_libraries memberd_guards)
  endif()
  add_executable(${program} ${ARGN} ${needed_sources})
  target_link_libraries(${program} PRIVATE ${needed_libraries} memberd_options memberd_test_paths nlohmann_json::nlohmann_json
                                           GTest::gtest GTest::gmock GTest::gtest_main)
  memberd_link_for_speed(${program})
  if(kind STREQUAL "unit")
    target_compile_options(${program} PRIVATE $<$<CONFIG:Release>:-Og>)  # These tests take longer to optimise than to run.
    if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_UNITY_BUILD_BATCH_SIZE EQUAL 0)  # As one file, they would need 5 GB.
      set_target_properties(${program} PROPERTIES UNITY_BUILD_BATCH_SIZE 56)
    endif()
    if(ARGN MATCHES "/cli/unit/")
      add_dependencies(${program} memberctl)  # It makes the manual page, and completes options in the shell.
    endif()
  elseif(kind STREQUAL "member")
    add_dependencies(${program} memberd)
  elseif(kind STREQUAL "net")
    add_dependencies(${program} memberd memberctl echo_peer view_follower failing_calls hanging_disk clock_ahead)
  endif()
endfunction()

# This file replaces the global operator new. GCC would warn about a mismatch if it saw it together with its users.
set_source_files_properties(support/unit/allocation_count.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

# The net tests of `alone` load the whole machine, or expect something of it within a second. So nothing else may run beside them.
set(alone "BusyMachine.*:Why.*")
set(subjects_of_alone agent status)
set(longest "AgentPause.AnAgentThatKeepsStalling*")  # It may wait for minutes.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS long_googletests)
file(STRINGS long_googletests long_googletests REGEX "^[^#]")
list(JOIN long_googletests ":" long_googletests)

# No other group runs these, so a suite of another kind must not share a name with them.
set(left_out ${alone})
if(MEMBERD_SANITIZE)
  string(APPEND left_out ":Growth.NothingThat*")  # It would measure the sanitizer.
endif()
if(MEMBERD_SANITIZE STREQUAL "thread")
  string(APPEND left_out ":ScarcityTest.*:OwnSocketsTest.*")  # With this sanitizer, members have no guards around libzmq.
  # It makes a fork() of each vfork(), so no process waits as if for a disk.
  string(APPEND left_out ":MadeUpControlGroup.NamesWhoCantBeKilledAndWhatItWaitsFor:Survivors.AreKnownToAnotherRunUntilTheyEnd")
endif()

# memberd_add_groups(PROGRAM NAME COUNT FILTER LABELS label... [CONFIGURATIONS name] [PROPERTIES key value...])
#
# Runs the tests of a program in COUNT groups, each in one process: starting a process for each test would take longer than most tests.
function(memberd_add_groups program name count filter)
  cmake_parse_arguments(its "" "" "LABELS;CONFIGURATIONS;PROPERTIES" ${ARGN})
  # Network tests mostly wait. tests/run starts many tests at once, but a plain ctest only one, or one for each core.
  set(launcher "")
  if("net" IN_LIST its_LABELS AND count GREATER 1 AND NOT MEMBERD_DEVELOPER_MODE)
    set(launcher sh ${CMAKE_CURRENT_SOURCE_DIR}/support/side_by_side.sh 6)
    set(count 1)
  endif()
  set(is_brief 1)
  if("net" IN_LIST its_LABELS)  # tests/run repeats these, and only the full report names a case that has crashed or timed out.
    set(is_brief 0)
  endif()
  foreach(group RANGE 1 ${count})
    math(EXPR index "${group} - 1")
    set(test ${name}:${group}-of-${count})
    set(command ${launcher} $<TARGET_FILE:${program}> --gtest_brief=${is_brief} --gtest_filter=${filter})
    if("sim" IN_LIST its_LABELS)
      list(PREPEND command nice)
    endif()
    add_test(NAME ${test} COMMAND ${command} CONFIGURATIONS ${its_CONFIGURATIONS})
    set_tests_properties(${test} PROPERTIES LABELS "${its_LABELS}" TIMEOUT 1800
                                            ENVIRONMENT "GTEST_TOTAL_SHARDS=${count};GTEST_SHARD_INDEX=${index}" ${its_PROPERTIES})
    if("sim" IN_LIST its_LABELS)
      memberd_run_in_background(${test})
    endif()
    if(NOT its_CONFIGURATIONS)
      set_property(TEST ${test} PROPERTY MEMBERD_PROGRAMS ${program})
    endif()
    if(program STREQUAL "net_tests")  # Some of them run a subscriber in Python.
      memberd_needs_packages(${test} python)
    endif()
  endforeach()
endfunction()

# The programs with the tests of all subjects.
function(memberd_add_complete_googletests)
  foreach(kind ${googletest_kinds})
    memberd_find_tests(sources ${kind} ${MEMBERD_SUBJECTS})
    memberd_add_googletest(${kind}_tests ${kind} ${sources})
    string(REPLACE member net label ${kind})
    set(count 2)
    if(kind STREQUAL "net")  # These mostly wait.
      set(count 4)
    endif()
    set(tier long)
    if(kind STREQUAL "sim" AND MEMBERD_SANITIZE)  # It makes them over five times as slow.
      set(tier release)
    endif()
    # They begin early, so that none runs alone at the end.
    memberd_add_groups(${kind}_tests ${kind} ${count} -${left_out}:${longest}:${long_googletests} LABELS ${label} PROPERTIES COST 90)
    memberd_add_groups(${kind}_tests ${kind}:long ${count} ${long_googletests}-${left_out} LABELS ${label} ${tier} PROPERTIES COST 100)
  endforeach()
  memberd_add_groups(net_tests net:longest 1 ${longest} LABELS net release PROPERTIES COST 100)
  memberd_add_groups(net_tests net-alone 1 ${alone} LABELS net long PROPERTIES RUN_SERIAL ON)
endfunction()

# The programs with the tests of one subject. Adds them to the list `subject_programs`.
function(memberd_add_subject_googletests subject)
  foreach(kind ${googletest_kinds})
    memberd_find_tests(sources ${kind} ${subject})
    if(NOT sources)
      continue()
    endif()
    set(program ${subject}_${kind}_tests)
    memberd_add_googletest(${program} ${kind} ${sources})
    # clang-tidy and clangd find these sources in the complete programs.
    set_target_properties(${program} PROPERTIES EXCLUDE_FROM_ALL ON EXPORT_COMPILE_COMMANDS OFF)
    add_dependencies(subject_${subject} ${program})
    list(APPEND subject_programs ${program})
    string(REPLACE member net label ${kind})
    set(labels LABELS ${label} ${subject} CONFIGURATIONS subject)
    memberd_add_groups(${program} ${kind}:${subject} 1 -${left_out} ${labels} PROPERTIES COST 100 TIMEOUT 1800)
    if(kind STREQUAL "net" AND subject IN_LIST subjects_of_alone)
      memberd_add_groups(${program} net-alone:${subject} 1 ${alone} ${labels} PROPERTIES RUN_SERIAL ON)
    endif()
  endforeach()
  set(subject_programs ${subject_programs} PARENT_SCOPE)
endfunction()
