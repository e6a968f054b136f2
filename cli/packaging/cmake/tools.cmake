# Requires the tools that memberd itself is built with, and decides how each program gets its libstdc++. ../tools.sh has the same
# versions for the scripts. Another project that builds our libraries uses its own tools, and doesn't include this file.
set(MEMBERD_TOOLS_ADVICE "cli/install-tools installs GCC, CMake and Python from conda-forge, without root.")
if(CMAKE_VERSION VERSION_LESS 4.4)
  message(FATAL_ERROR "memberd needs CMake 4.4 or later, but this is ${CMAKE_VERSION}.\n${MEMBERD_TOOLS_ADVICE}")
endif()

# Debian's clang would take the libstdc++ of Debian's GCC.
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND NOT CMAKE_CXX_FLAGS MATCHES "--gcc-install-dir")
  execute_process(COMMAND g++ -print-libgcc-file-name OUTPUT_VARIABLE libgcc)
  cmake_path(GET libgcc PARENT_PATH gcc_folder)
  set(MEMBERD_LIBSTDCXX_FLAG --gcc-install-dir=${gcc_folder})
  string(APPEND CMAKE_CXX_FLAGS " \"${MEMBERD_LIBSTDCXX_FLAG}\"")
endif()
separate_arguments(compiler UNIX_COMMAND "${CMAKE_CXX_COMPILER_ARG1} ${CMAKE_CXX_FLAGS}")
list(PREPEND compiler ${CMAKE_CXX_COMPILER})

execute_process(COMMAND ${compiler} -dM -E -x c++ -include version /dev/null OUTPUT_VARIABLE macros ERROR_QUIET)
string(REGEX MATCH "_GLIBCXX_RELEASE ([0-9]+)" release "${macros}")
if(NOT CMAKE_MATCH_1 GREATER_EQUAL 16)
  message(FATAL_ERROR "memberd needs GCC 16 or later, or clang beside such a g++. ${CMAKE_CXX_COMPILER} has no libstdc++ of that version.\n"
                      "${MEMBERD_TOOLS_ADVICE} Then configure again, with --fresh.")
endif()

# The loader doesn't find the libstdc++ of a GCC that isn't the system's.
execute_process(COMMAND ${compiler} -print-file-name=libstdc++.so OUTPUT_VARIABLE libstdcxx OUTPUT_STRIP_TRAILING_WHITESPACE)
file(REAL_PATH "${libstdcxx}" libstdcxx)
cmake_path(GET libstdcxx PARENT_PATH libstdcxx_folder)
if(NOT libstdcxx_folder MATCHES "^(/usr)?/lib(64|/[^/]+-linux-gnu)?$" AND NOT CMAKE_CROSSCOMPILING)
  set(MEMBERD_LIBSTDCXX_RPATH ${libstdcxx_folder})
  list(APPEND CMAKE_BUILD_RPATH ${libstdcxx_folder})
  list(APPEND CMAKE_INSTALL_RPATH ${libstdcxx_folder})
endif()

# An optimised program that users install contains its libstdc++, so that it runs on systems with an older one. Debian's libzmq loads
# the system's, and must not bind to parts of ours. libgcc stays shared: the static one of Debian needs glibc 2.35, which RHEL 9 lacks.
function(memberd_ship program)
  if(CMAKE_BUILD_TYPE MATCHES "Rel" AND NOT MEMBERD_SANITIZE)
    target_link_options(${program} PRIVATE -static-libstdc++ LINKER:--exclude-libs,ALL,--gc-sections)
    foreach(property BUILD_RPATH INSTALL_RPATH)
      get_property(folders TARGET ${program} PROPERTY ${property})
      list(REMOVE_ITEM folders "${MEMBERD_LIBSTDCXX_RPATH}")
      set_property(TARGET ${program} PROPERTY ${property} ${folders})
    endforeach()
  endif()
endfunction()
