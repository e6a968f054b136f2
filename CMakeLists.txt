# memberd: static libraries for the folders, two programs and a simulator on top, tests beside them.
# The order of the folders is a law: detector < gossip < membership < cli (tests/layers.py checks every include).
cmake_minimum_required(VERSION 3.22)
project(memberd VERSION 0.12.0 LANGUAGES CXX DESCRIPTION "Cluster membership, failure detection and a consistent-hash ring")

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)

# What the client library needs.
find_package(Threads REQUIRED)
find_package(PkgConfig REQUIRED)
if(NOT TARGET nlohmann_json::nlohmann_json)  # Another project may have built its own.
  find_package(nlohmann_json CONFIG REQUIRED)
endif()
pkg_check_modules(XXHASH REQUIRED IMPORTED_TARGET libxxhash)

# With FetchContent or add_subdirectory, another project gets the client library, and memberd::member if it asks for that. All else
# is for memberd itself.
option(MEMBERD_MEMBER "Build memberd::member in another project. This needs more libraries." OFF)
if(NOT PROJECT_IS_TOP_LEVEL AND NOT MEMBERD_MEMBER)
  add_subdirectory(membership)
  return()
endif()

set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)

option(MEMBERD_TESTS "Build the tests" ON)
option(MEMBERD_FUZZ "Build the fuzz targets (clang only)" OFF)
option(MEMBERD_BENCH "Build the benchmarks" OFF)
option(MEMBERD_WERROR "Treat warnings as errors" OFF)
set(MEMBERD_SANITIZE "" CACHE STRING "Sanitizers, as for -fsanitize=")
set(MEMBERD_SANITIZE_NOT "" CACHE STRING "Which of their checks are left out")

include(GNUInstallDirs)
include(cli/packaging/cmake/version.cmake)
include(cli/packaging/cmake/options.cmake)
include(cli/packaging/cmake/compile_times.cmake)
include(cli/packaging/cmake/libraries.cmake)

add_subdirectory(detector)
add_subdirectory(gossip)
add_subdirectory(membership)
if(NOT PROJECT_IS_TOP_LEVEL)
  return()
endif()
add_subdirectory(chaos)
add_subdirectory(cli)
if(MEMBERD_TESTS)
  enable_testing()
  add_subdirectory(tests)
endif()
include(cli/packaging/install.cmake)
include(cli/packaging/cmake/clangd.cmake)
