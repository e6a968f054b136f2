# Gives the targets of a debug build one precompiled header. Included by tests/CMakeLists.txt, after the last target.
#
# Only clang also saves instantiated templates in it, which is most of the gain. ccache can't cache its users.
# It can hide a missing include, which clang-tidy finds in changed files.
if(NOT (CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND CMAKE_BUILD_TYPE STREQUAL "Debug" AND CMAKE_UNITY_BUILD)
   OR CMAKE_CXX_COMPILER_LAUNCHER MATCHES "ccache" OR libgmock-dev IN_LIST missing_packages)
  return()
endif()

get_target_property(fuzzers fuzzers MANUALLY_ADDED_DEPENDENCIES)
set(users memberd_client memberd_transport memberd_machine memberd_member memberd_testing memberd_agent memberd_plans memberd_cli
          memberd_cli_lists memberd_supervision memberd memberctl memsim unit_tests sim_tests net_tests member_tests fuzz_replay ${fuzzers}
          echo_peer view_follower pod_server kv_store write_behind keep_endings picker_traces end_unit ${subject_programs})
if(NOT TARGET memberd::member)
  list(REMOVE_ITEM users memberd_testing member_tests keep_endings)
endif()
# clang would refuse the header for these, because only they have the macro __OPTIMIZE__. It changes no type.
foreach(target memberd_ring memberd_lease memberd_supervisor memberd_sim handoff_model rotation_model fast_takeover_model)
  target_compile_options(${target} PRIVATE "SHELL:-Xclang -fno-validate-pch")
  list(APPEND users ${target})
endforeach()
# Applications must compile with the includes that they have. The CI shows that, and it uses a sanitizer.
if(NOT MEMBERD_SANITIZE)
  get_directory_property(applications BUILDSYSTEM_TARGETS)
  list(FILTER applications INCLUDE REGEX "example|^released_|^guest$|^lease_holder$")
  list(APPEND users ${applications})
endif()

# Every user links the client library, except the tests of some subjects.
add_library(memberd_instances OBJECT ${CMAKE_CURRENT_LIST_DIR}/instances.cpp)
target_link_libraries(memberd_instances PRIVATE memberd_options)
memberd_compile_for_speed(memberd_instances)
foreach(target memberd_client ${subject_programs})
  target_sources(${target} PRIVATE $<TARGET_OBJECTS:memberd_instances>)
endforeach()

file(CONFIGURE OUTPUT precompiled.cpp CONTENT "")
add_library(memberd_precompiled OBJECT ${CMAKE_CURRENT_BINARY_DIR}/precompiled.cpp)
target_link_libraries(memberd_precompiled PRIVATE memberd_options)
# A change to a precompiled header recompiles everything. So it has headers of ours only in builds from nothing.
if(CMAKE_UNITY_BUILD_BATCH_SIZE EQUAL 0)
  target_precompile_headers(memberd_precompiled PRIVATE ${CMAKE_CURRENT_LIST_DIR}/headers.hpp)
else()
  target_precompile_headers(memberd_precompiled PRIVATE ${CMAKE_CURRENT_LIST_DIR}/libraries.hpp <gtest/gtest.h> <gmock/gmock.h>)
  target_link_libraries(memberd_precompiled PRIVATE GTest::gtest)  # for the macros that the tests are compiled with
  # The engine can't share that header, because it doesn't link the client library.
  target_precompile_headers(memberd_gossip PRIVATE <algorithm> <chrono> <deque> <functional> <map> <memory> <set> <span> <variant> <fmt/format.h>)
endif()
# CMake would make system headers of all that it includes, which would silence the warnings about ours.
set(CMAKE_PCH_PROLOGUE "")
foreach(target ${users})
  target_precompile_headers(${target} REUSE_FROM memberd_precompiled)
  target_compile_options(${target} PRIVATE -fPIC)  # Like the header. Programs would get -fPIE.
endforeach()
