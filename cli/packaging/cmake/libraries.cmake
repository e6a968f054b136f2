# How our targets use the libraries that dependencies.cmake has found.
target_include_directories(memberd_options SYSTEM INTERFACE ${header_folders})

# Each release of Debian and Ubuntu has other versions of fmt and spdlog, so what users get has both built in. A debug build runs only
# here, and loads the shared libraries.
string(COMPARE EQUAL "${CMAKE_BUILD_TYPE}" Debug MEMBERD_SHARED_SPDLOG)
file(STRINGS ${MEMBERD_fmt_format_h}/fmt/core.h fmt_9_or_10 REGEX "^#define FMT_VERSION (9|10)....$")
target_compile_definitions(memberd_options INTERFACE SPDLOG_FMT_EXTERNAL)
if(MEMBERD_SHARED_SPDLOG)
  target_compile_definitions(memberd_options INTERFACE SPDLOG_COMPILED_LIB SPDLOG_SHARED_LIB)
  target_link_libraries(memberd_options INTERFACE spdlog fmt)
elseif(PROJECT_IS_TOP_LEVEL AND fmt_9_or_10)
  # Compiled once. The namespaces get other names, because a program that links memberd::member may have its own fmt and spdlog.
  target_compile_definitions(memberd_options INTERFACE SPDLOG_COMPILED_LIB fmt=memberd_fmt spdlog=memberd_spdlog)
  add_library(memberd_spdlog STATIC membership/os/third_party/fmt_and_spdlog.cpp)
  target_link_libraries(memberd_spdlog PRIVATE memberd_options)
  target_link_libraries(memberd_options INTERFACE memberd_spdlog)
else()
  target_compile_definitions(memberd_options INTERFACE FMT_HEADER_ONLY)
endif()
