# Needs memberd-dev and libevent-dev:  cmake -B build && cmake --build build
cmake_minimum_required(VERSION 3.25...4.4)
project(http_cache LANGUAGES CXX)
find_package(memberd 0.12 REQUIRED)
find_package(PkgConfig REQUIRED)
pkg_check_modules(LIBEVENT REQUIRED IMPORTED_TARGET libevent libevent_pthreads)
add_executable(http_cache main.cpp)
target_link_libraries(http_cache PRIVATE memberd::client PkgConfig::LIBEVENT)
