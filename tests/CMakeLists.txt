# Three test programs, one for each label: unit_tests and sim_tests never sleep; net_tests starts real agents on loopback.
find_package(GTest REQUIRED)
find_package(Python3 REQUIRED COMPONENTS Interpreter)
# The Debian packages python3-zmq and others belong to the system's Python. Another one on PATH may lack them.
set(MEMBERD_PYTHON /usr/bin/python3 CACHE FILEPATH "Python 3 with the packaged modules that tests use")

set(MEMBERD_TESTED memberd_detector memberd_gossip memberd_transport memberd_machine memberd_agent memberd_sim memberd_cli)
add_subdirectory(fuzz)
if(MEMBERD_FUZZ)  # This preset builds nothing else.
  return()
endif()
if(MEMBERD_BENCH)
  add_subdirectory(bench)
endif()

add_library(memberd_test_paths STATIC support/paths.cpp support/rounds.cpp)
target_link_libraries(memberd_test_paths PRIVATE memberd_options)
target_compile_definitions(memberd_test_paths PRIVATE MEMBERD_SOURCES="${PROJECT_SOURCE_DIR}" MEMBERD_PYTHON="${MEMBERD_PYTHON}"
                                                      MEMBERD_PROGRAMS="${CMAKE_RUNTIME_OUTPUT_DIRECTORY}" MEMBERD_SANITIZE="${MEMBERD_SANITIZE}")

function(memberd_add_program name)
  add_executable(${name} ${ARGN})
  target_link_libraries(${name} PRIVATE ${MEMBERD_TESTED} memberd_guards memberd_test_paths nlohmann_json::nlohmann_json cppzmq)
endfunction()

foreach(label unit sim net)
  file(GLOB sources CONFIGURE_DEPENDS ${label}/*_test.cpp ${label}/support/*.cpp)
  memberd_add_program(${label}_tests ${sources})
  target_link_libraries(${label}_tests PRIVATE GTest::gtest GTest::gmock GTest::gtest_main)
endforeach()
memberd_link_for_speed(unit_tests sim lease)
memberd_link_for_speed(sim_tests sim)

# Programs that are members themselves. As those of users, they link only what they need for that.
file(GLOB sources CONFIGURE_DEPENDS member/*_test.cpp)
add_executable(member_tests ${sources} support/net/agent_process.cpp support/net/ports.cpp support/net/transport_node.cpp)
target_link_libraries(member_tests PRIVATE memberd::testing memberd_options memberd_test_paths GTest::gtest GTest::gtest_main)
memberd_link_for_speed(member_tests)
foreach(example cache workers)
  add_executable(example_${example} ${PROJECT_SOURCE_DIR}/membership/examples/join/${example}.cpp)
  target_link_libraries(example_${example} PRIVATE memberd::testing)
endforeach()
add_dependencies(member_tests memberd example_cache example_workers)

target_sources(unit_tests PRIVATE bench/growth.cpp)
add_dependencies(unit_tests memberctl)  # It makes the manual page, and completes options in the shell.

# Programs that the network tests start, kill and stop.
memberd_add_program(echo_peer support/programs/echo_peer.cpp)
memberd_add_program(view_follower support/programs/view_follower.cpp)
add_dependencies(net_tests memberd memberctl echo_peer view_follower)
add_executable(lease_holder failover/programs/lease_holder.cpp)
target_link_libraries(lease_holder PRIVATE memberd::client)
add_executable(pod_server packaging/programs/pod_server.cpp)
target_link_libraries(pod_server PRIVATE memberd::client memberd_options)
add_executable(size_follower EXCLUDE_FROM_ALL ../chaos/size/followers/follower.cpp)  # for system:large-cluster
target_link_libraries(size_follower PRIVATE memberd::client memberd_options)
add_executable(print_owners EXCLUDE_FROM_ALL ring/programs/print_owners.cpp)  # for system:same-owners
target_link_libraries(print_owners PRIVATE memberd::client memberd_options)
add_executable(service_user EXCLUDE_FROM_ALL chaos/programs/service_user.cpp)  # for chaos/live/scale
target_link_libraries(service_user PRIVATE memberd::client memberd_options)
add_executable(kv_store sharding/programs/kv_store.cpp)
target_link_libraries(kv_store PRIVATE memberd::client memberd_options)
add_executable(keep_endings sharding/programs/keep_endings.cpp)
target_link_libraries(keep_endings PRIVATE memberd::testing memberd_options)
add_executable(picker_traces client/programs/picker_traces.cpp ../detector/base/random.cpp)
target_link_libraries(picker_traces PRIVATE memberd::client memberd_options)
add_dependencies(unit_tests picker_traces)
add_executable(guest client/programs/guest.cpp)
target_link_libraries(guest PRIVATE memberd::client)
add_executable(end_unit failover/programs/end_unit.cpp)
target_link_libraries(end_unit PRIVATE memberd_cli)
add_library(failing_calls MODULE support/programs/failing_calls.cpp)
add_library(hanging_disk MODULE support/programs/hanging_disk.cpp)
add_library(clock_ahead MODULE support/programs/clock_ahead.cpp)
add_dependencies(net_tests failing_calls hanging_disk clock_ahead)

# Examples and test programs of released versions, as they were then.
file(GLOB sources CONFIGURE_DEPENDS compat/programs/released/*/*.cpp)
foreach(source ${sources})
  string(REGEX REPLACE ".*/([^/]*)/([^/]*)\\.cpp$" "released_\\1_\\2" program ${source})
  add_executable(${program} ${source})
  target_link_libraries(${program} PRIVATE memberd::testing)
endforeach()

# Both C++ programs of LIBRARIES.md, so that a test can run exactly what people copy.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/docs/LIBRARIES.md)
file(READ ${PROJECT_SOURCE_DIR}/docs/LIBRARIES.md text)
string(REGEX MATCH "```cpp\n([^`]*)```.*```cpp\n([^`]*)```" examples "${text}")
file(CONFIGURE OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/subscriber_example.cpp CONTENT "${CMAKE_MATCH_1}" @ONLY)
file(CONFIGURE OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/service_example.cpp CONTENT "${CMAKE_MATCH_2}" @ONLY)
foreach(example subscriber_example service_example)
  memberd_add_program(${example} ${CMAKE_CURRENT_BINARY_DIR}/${example}.cpp)
endforeach()

# Both programs of MEMBER.md. The test says where the cluster is, and where its keys are.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/docs/MEMBER.md)
file(READ ${PROJECT_SOURCE_DIR}/docs/MEMBER.md text)
string(REPLACE "\"store-1:7747\"" "std::getenv(\"SEED\")" text "${text}")
string(REPLACE "\"/etc/memberd/keys\"" "std::getenv(\"KEYS\")" text "${text}")
string(REGEX MATCH "```cpp\n([^`]*)```.*```cpp\n([^`]*)```" examples "${text}")
foreach(number 1 2)
  file(CONFIGURE OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/member_example_${number}.cpp CONTENT "${CMAKE_MATCH_${number}}" @ONLY)
  add_executable(member_example_${number} ${CMAKE_CURRENT_BINARY_DIR}/member_example_${number}.cpp)
  target_link_libraries(member_example_${number} PRIVATE memberd::member)
endforeach()

# This file replaces the global operator new. GCC would warn about a mismatch if it saw it together with its users.
set_source_files_properties(support/unit/allocation_count.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

# A background test only computes, so load can't change its result. With a low priority, it uses the time in which the network tests wait.
# Background tests begin first, but at most one per core runs at a time: the other slots of ctest stay free.
cmake_host_system_information(RESULT cores QUERY NUMBER_OF_LOGICAL_CORES)
set(CTEST_RESOURCE_SPEC_FILE ${CMAKE_BINARY_DIR}/test-resources.json CACHE INTERNAL "")
file(CONFIGURE OUTPUT ${CTEST_RESOURCE_SPEC_FILE}
     CONTENT [[{"version": {"major": 1, "minor": 0}, "local": [{"cores": [{"id": "all", "slots": @cores@}]}]}]])
function(memberd_add_background_test label name)
  add_test(NAME ${label}:${name} COMMAND nice ${ARGN})
  set_tests_properties(${label}:${name} PROPERTIES LABELS ${label} TIMEOUT 1800 COST 200 RESOURCE_GROUPS cores:1)
  # AddressSanitizer finds the same faults with fewer frames of each allocation. To see more, run the program by hand.
  set_tests_properties(${label}:${name} PROPERTIES ENVIRONMENT_MODIFICATION "ASAN_OPTIONS=string_append::malloc_context_size=3")
endfunction()

# Runs the tests of a program in `count` groups, each in one process: starting a process for each test would take longer than
# most tests. To run one test: build/dev/bin/unit_tests --gtest_filter='Ring.*'
function(memberd_add_groups program name count filter)
  foreach(group RANGE 1 ${count})
    math(EXPR index "${group} - 1")
    set(test ${name}:${group}-of-${count})
    add_test(NAME ${test} COMMAND ${program} --gtest_brief=1 --gtest_filter=${filter})
    set_tests_properties(${test} PROPERTIES TIMEOUT 600 ENVIRONMENT "GTEST_TOTAL_SHARDS=${count};GTEST_SHARD_INDEX=${index}" ${ARGN})
  endforeach()
endfunction()

set(units "*")
if(MEMBERD_SANITIZE)
  set(units "-Growth.NothingThat*")  # It would measure the sanitizer.
endif()
memberd_add_groups(unit_tests unit 4 "${units}" LABELS unit COST 80)  # Long ones begin early, so that none runs alone at the end.
# These load the whole machine, or expect something of it within a second. So nothing else may run beside them.
set(alone "BusyMachine.*:Why.*")
set(left_out "${alone}")
set(guarded "*")
if(MEMBERD_SANITIZE STREQUAL "thread")
  set(guarded "-ScarcityTest.*")  # With this sanitizer, members have no guards around libzmq.
  # It makes a fork() of each vfork(), so no process waits as if for a disk.
  string(APPEND left_out ":MadeUpControlGroup.NamesWhoCantBeKilledAndWhatItWaitsFor:Survivors.AreKnownToAnotherRunUntilTheyEnd")
endif()
memberd_add_groups(net_tests net 8 "-${left_out}" LABELS net COST 100)
memberd_add_groups(member_tests member 2 "${guarded}" LABELS net COST 60)
memberd_add_groups(net_tests net-alone 1 "${alone}" LABELS net RUN_SERIAL ON)

function(memberd_add_script label name)
  add_test(NAME ${label}:${name} COMMAND ${ARGN})
  set_tests_properties(${label}:${name} PROPERTIES LABELS ${label} TIMEOUT 300)
endfunction()

set(here ${CMAKE_CURRENT_SOURCE_DIR})
memberd_add_script(unit layers ${Python3_EXECUTABLE} ${here}/layers.py)
memberd_add_script(unit layers-self-test ${Python3_EXECUTABLE} ${here}/project/unit/layers_test.py)
memberd_add_script(unit mutants-fit ${Python3_EXECUTABLE} ${PROJECT_SOURCE_DIR}/chaos/mutants/run --check)
# Second implementations in Python, written from the documents alone, must agree on the ring and on the bytes of each message.
memberd_add_script(unit ring-vectors ${MEMBERD_PYTHON} ${here}/ring/unit/ring_reference.py ${here}/ring/data/ring_vectors.json)
memberd_add_script(unit python-client ${MEMBERD_PYTHON} ${here}/client/unit/python_client_test.py)
memberd_add_script(unit python-members ${MEMBERD_PYTHON} ${here}/client/unit/python_members_test.py)
memberd_add_script(unit python-versions ${MEMBERD_PYTHON} ${here}/client/unit/python_versions_test.py)
memberd_add_script(unit picker-traces ${MEMBERD_PYTHON} ${here}/client/unit/picker_traces_test.py $<TARGET_FILE:picker_traces>)
memberd_add_script(unit results ${MEMBERD_PYTHON} ${here}/project/unit/results_test.py)
memberd_add_script(unit value-types ${MEMBERD_PYTHON} ${here}/sharding/unit/value_types_test.py)
memberd_add_script(unit compare ${MEMBERD_PYTHON} ${here}/chaos/unit/compare_test.py)
memberd_add_script(unit clean-debian ${MEMBERD_PYTHON} ${here}/project/unit/clean_debian_test.py)
memberd_add_script(unit maintainer-scripts ${MEMBERD_PYTHON} ${here}/packaging/unit/maintainer_scripts_test.py ${PROJECT_SOURCE_DIR}/cli/packaging/debian/memberd)
set_tests_properties(unit:maintainer-scripts PROPERTIES SKIP_RETURN_CODE 77)
memberd_add_script(unit package-documents ${MEMBERD_PYTHON} ${here}/packaging/unit/package_documents_test.py ${PROJECT_VERSION})
memberd_add_script(unit pages ${MEMBERD_PYTHON} ${here}/project/unit/pages_test.py ${PROJECT_BINARY_DIR}/pages)
memberd_add_script(unit reference-pages ${MEMBERD_PYTHON} ${PROJECT_SOURCE_DIR}/cli/packaging/man/reference.py ${PROJECT_BINARY_DIR} --check)
memberd_add_script(unit shapes ${MEMBERD_PYTHON} ${here}/compat/unit/shapes/shapes.py check ${CMAKE_CXX_COMPILER} ${PROJECT_VERSION})
memberd_add_script(unit wire-vectors ${MEMBERD_PYTHON} ${here}/gossip/unit/wire_vectors_check.py ${here}/gossip/data/wire_vectors.txt
                   ${PROJECT_SOURCE_DIR}/docs/reference/PROTOCOL.md)
memberd_add_script(net quickstart ${MEMBERD_PYTHON} ${here}/cli/net/quickstart_test.py ${PROJECT_SOURCE_DIR}/cli/quickstart $<TARGET_FILE:memberd>
                   $<TARGET_FILE:memberctl>)
memberd_add_script(net peers ${MEMBERD_PYTHON} ${here}/chaos/net/peers_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:memberctl>)
# A sanitizer has its own `new`, which the library can't refuse.
set(scarcity ${MEMBERD_PYTHON} ${here}/agent/net/scarcity_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:failing_calls>)
if(MEMBERD_SANITIZE)
  list(APPEND scarcity --kinds thread,process,descriptor,disk)
endif()
if(NOT MEMBERD_SANITIZE STREQUAL "thread")
  memberd_add_script(net scarcity ${scarcity} --passes 3)
endif()
memberd_add_script(net setup ${MEMBERD_PYTHON} ${here}/cli/net/setup_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:memberctl>)
memberd_add_script(net read-only-sockets ${MEMBERD_PYTHON} ${here}/agent/net/read_only_sockets_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:memberctl>)
memberd_add_script(net zmtp-greeting ${MEMBERD_PYTHON} ${here}/agent/net/zmtp_greeting_test.py $<TARGET_FILE:memberd>)
memberd_add_script(net released ${MEMBERD_PYTHON} ${here}/compat/net/released_test.py $<TARGET_FILE:memberd> $<TARGET_FILE_DIR:memberd>)
memberd_add_script(net released-libraries ${MEMBERD_PYTHON} ${here}/compat/net/released_libraries_test.py $<TARGET_FILE:memberd> ${CMAKE_CXX_COMPILER}
                   ${CMAKE_BINARY_DIR}/released-libraries)
set_tests_properties(net:released-libraries PROPERTIES TIMEOUT 1200 COST 110)  # It compiles a library for each release, so it begins first.
memberd_add_script(net clients ${MEMBERD_PYTHON} ${here}/client/net/clients_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:service_example>)
memberd_add_script(net subscribers ${MEMBERD_PYTHON} ${here}/client/net/subscribers_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:memberctl>
                   $<TARGET_FILE:subscriber_example>)
memberd_add_script(net member-page ${MEMBERD_PYTHON} ${here}/embedded/net/member_page_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:memberctl>
                   $<TARGET_FILE:member_example_1> $<TARGET_FILE:member_example_2>)
memberd_add_script(net join ${MEMBERD_PYTHON} ${here}/embedded/net/join_test.py $<TARGET_FILE:memberd>)
memberd_add_script(net python-follow ${MEMBERD_PYTHON} ${here}/client/net/python_follow_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:memberctl>)
memberd_add_script(net python-exit ${MEMBERD_PYTHON} ${here}/client/net/python_exit_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:memberctl>)
memberd_add_script(net host-process ${MEMBERD_PYTHON} ${here}/client/net/host_process_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:guest>)
memberd_add_script(net run-service ${MEMBERD_PYTHON} ${here}/services/net/run_service_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:memberctl>)
memberd_add_script(net keep ${MEMBERD_PYTHON} ${here}/sharding/net/keep_test.py $<TARGET_FILE:memberd>)
memberd_add_script(net keep-faults ${MEMBERD_PYTHON} ${here}/sharding/net/keep_faults_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:memberctl>)
memberd_add_script(net keep-end ${MEMBERD_PYTHON} ${here}/sharding/net/keep_end_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:keep_endings>)
set_tests_properties(net:keep-faults net:keep-end PROPERTIES TIMEOUT 900 COST 105)  # They mostly wait, so they begin early.
memberd_add_script(net shard ${MEMBERD_PYTHON} ${here}/sharding/net/shard_test.py $<TARGET_FILE:memberd>)
memberd_add_script(net shard-requests ${MEMBERD_PYTHON} ${here}/sharding/net/shard_requests_test.py $<TARGET_FILE:memberd>)
memberd_add_script(net witnesses ${MEMBERD_PYTHON} ${here}/failover/net/witnesses_test.py $<TARGET_FILE:memberd>)
memberd_add_script(net share ${MEMBERD_PYTHON} ${here}/ring/net/share_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:memberctl>)
memberd_add_script(net run-each ${MEMBERD_PYTHON} ${here}/cli/net/run_each_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:memberctl>)
memberd_add_script(net outlier-ejection ${MEMBERD_PYTHON} ${here}/services/net/outlier_ejection_test.py $<TARGET_FILE:memberd>)
memberd_add_script(net outlier-votes ${MEMBERD_PYTHON} ${here}/services/net/outlier_votes_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:memberctl>)
memberd_add_script(net pick-near ${MEMBERD_PYTHON} ${here}/client/net/pick_near_test.py $<TARGET_FILE:memberd>)
memberd_add_script(net maintenance ${MEMBERD_PYTHON} ${here}/fleet/net/maintenance_test.py $<TARGET_FILE:memberctl> $<TARGET_FILE:memberd>)
memberd_add_script(net cordons ${MEMBERD_PYTHON} ${here}/fleet/net/cordons_test.py $<TARGET_FILE:memberctl> $<TARGET_FILE:memberd>)
memberd_add_script(net wrong-clocks ${MEMBERD_PYTHON} ${here}/failover/net/wrong_clocks_test.py $<TARGET_FILE:memberctl> $<TARGET_FILE:memberd>)
memberd_add_script(net service-files ${MEMBERD_PYTHON} ${here}/services/net/service_files_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:memberctl>)
memberd_add_script(net boot ${MEMBERD_PYTHON} ${here}/agent/net/boot_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:memberctl>)
memberd_add_script(net secrets ${MEMBERD_PYTHON} ${here}/security/net/secrets_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:memberctl>)
memberd_add_script(net consul-register ${MEMBERD_PYTHON} ${here}/servers/net/consul_register_test.py $<TARGET_FILE:memberd>)
memberd_add_script(net run ${MEMBERD_PYTHON} ${here}/failover/net/run_test.py $<TARGET_FILE:memberctl>)
memberd_add_script(net run-once ${MEMBERD_PYTHON} ${here}/failover/net/run_test.py $<TARGET_FILE:memberctl> --fake $<TARGET_FILE:lease_holder>)
memberd_add_script(net jobs ${MEMBERD_PYTHON} ${here}/failover/net/jobs_test.py $<TARGET_FILE:memberctl>)
memberd_add_script(net status ${MEMBERD_PYTHON} ${here}/status/net/status_test.py $<TARGET_FILE:memberctl> $<TARGET_FILE:memberd>)
memberd_add_script(net declared-services ${MEMBERD_PYTHON} ${here}/status/net/declared_services_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:memberctl>
                   $<TARGET_FILE:service_example> $<TARGET_FILE:keep_endings>)
memberd_add_script(net owners ${MEMBERD_PYTHON} ${here}/ring/net/owners_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:memberctl>)
memberd_add_script(net ephemeral ${MEMBERD_PYTHON} ${here}/fleet/net/ephemeral_test.py $<TARGET_FILE:memberd> $<TARGET_FILE:memberctl>)
set_tests_properties(net:declared-services PROPERTIES COST 85)  # It mostly waits, so it begins early.
memberd_add_script(net store-away ${MEMBERD_PYTHON} ${here}/failover/net/store_away_test.py $<TARGET_FILE:memberctl> $<TARGET_FILE:memberd>)
set_tests_properties(net:store-away PROPERTIES COST 95)  # It mostly waits, so it begins early.
if(MEMBERD_SANITIZE)
  set(sanitize_flag -fsanitize=${MEMBERD_SANITIZE})
endif()
# Builds an application with the installed client package.
memberd_add_script(net find_package ${here}/compat/programs/find_package_example/run ${CMAKE_COMMAND} ${CMAKE_BINARY_DIR}
                   ${CMAKE_CXX_COMPILER} ${sanitize_flag})
memberd_add_script(net pip ${MEMBERD_PYTHON} ${here}/packaging/net/pip_test.py ${PROJECT_VERSION})
set_tests_properties(net:find_package net:pip PROPERTIES COST 70)  # They take longest of the scripts, so they begin early.

# The example store loses nothing while its machines fail, and its checker notices stores that are wrong on purpose.
set(kv ${MEMBERD_PYTHON} ${PROJECT_SOURCE_DIR}/chaos/kv/run --bin ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} --every 0)
set(half_in_cpp --store $<TARGET_FILE:kv_store> --store ${PROJECT_SOURCE_DIR}/chaos/kv/store)
memberd_add_script(net kv ${kv} --members 5 --faults 7 --keys 500 ${half_in_cpp})
# These wait for about a minute, so they begin before the short ones.
set_tests_properties(net:ephemeral net:join net:kv net:maintenance net:cordons net:owners net:quickstart net:run-once net:service-files
                     net:shard PROPERTIES COST 65)

foreach(group RANGE 1 4)
  math(EXPR index "${group} - 1")
  memberd_add_background_test(sim ${group}-of-4 env GTEST_TOTAL_SHARDS=4 GTEST_SHARD_INDEX=${index} $<TARGET_FILE:sim_tests> --gtest_brief=1)
endforeach()
memberd_add_background_test(sim rotation-model $<TARGET_FILE:rotation_model> --quick)
# The invariants of the handoff protocol hold in a model, and Python has the same rules as C++.
memberd_add_background_test(sim handoff-model $<TARGET_FILE:handoff_model> --quick)
memberd_add_background_test(sim handoff-traces ${MEMBERD_PYTHON} ${here}/sharding/sim/handoff_traces_test.py $<TARGET_FILE:handoff_model>)
memberd_add_background_test(unit group-commit-model ${MEMBERD_PYTHON} ${here}/sharding/unit/group_commit_test.py)
memberd_add_background_test(sim lifeguard $<TARGET_FILE:memsim> lifeguard threshold --n 32 --c 2 --d-ms 16384)
# About five CPU-minutes with sanitizers, in two parts.
memberd_add_background_test(sim sweep-from-1 $<TARGET_FILE:memsim> sweep --first-seed 1 --seeds 48)
memberd_add_background_test(sim sweep-from-151 $<TARGET_FILE:memsim> sweep --first-seed 151 --seeds 75)
set_tests_properties(sim:sweep-from-1 sim:sweep-from-151 PROPERTIES COST 300)  # They take longest, so they begin first.
foreach(store etcd bucket)
  memberd_add_background_test(sim failover-model-${store} $<TARGET_FILE:failover_model> ${store} --quick)
  memberd_add_background_test(sim failover-disks-${store} $<TARGET_FILE:failover_model> ${store} --disks)
endforeach()
foreach(scenario etcd-unit etcd-command etcd-driver s3-unit s3-driver)
  memberd_add_background_test(sim supervisor-model-${scenario} $<TARGET_FILE:supervisor_model> --quick ${scenario})
endforeach()
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  memberd_add_background_test(unit headers ${MEMBERD_PYTHON} ${here}/headers.py)
endif()

include(support/tests.cmake)
include(precompiled/precompiled.cmake)
