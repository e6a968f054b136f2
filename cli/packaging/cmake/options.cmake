# Compile and link options of every target of ours; a target of another project never sees them.
add_library(memberd_options INTERFACE)
if(MEMBERD_WERROR OR NOT CMAKE_BUILD_TYPE STREQUAL "Release")  # Warnings are for contributors, and their analyses take time.
  target_compile_options(memberd_options INTERFACE -Wall -Wextra -Wpedantic -Wconversion -Wshadow -Wnon-virtual-dtor)
endif()
target_compile_definitions(memberd_options INTERFACE MSGPACK_NO_BOOST MEMBERD_DOCUMENT_DECLARED)
target_include_directories(memberd_options INTERFACE ${PROJECT_SOURCE_DIR})
if(NOT PROJECT_IS_TOP_LEVEL)
  target_compile_options(memberd_options INTERFACE -w)
endif()
# A failed check names its file without the folder of the build, so that ccache can share objects between clones.
if(CMAKE_CXX_COMPILER_LAUNCHER MATCHES "ccache")
  target_compile_options(memberd_options INTERFACE -fmacro-prefix-map=${PROJECT_SOURCE_DIR}/=)
endif()
# The programs parse input from the network, so they get Debian's hardening flags. _FORTIFY_SOURCE needs optimisation.
if(PROJECT_IS_TOP_LEVEL AND CMAKE_BUILD_TYPE MATCHES "Rel" AND NOT MEMBERD_SANITIZE)
  target_compile_options(memberd_options INTERFACE -fstack-protector-strong -fstack-clash-protection -Wformat -Werror=format-security
                         $<$<STREQUAL:${CMAKE_SYSTEM_PROCESSOR},x86_64>:-fcf-protection>
                         $<$<STREQUAL:${CMAKE_SYSTEM_PROCESSOR},aarch64>:-mbranch-protection=standard>)
  if(NOT CMAKE_CXX_FLAGS MATCHES "_FORTIFY_SOURCE")
    target_compile_options(memberd_options INTERFACE -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2)
  endif()
  target_link_options(memberd_options INTERFACE -Wl,-z,relro -Wl,-z,now)
endif()
if(MEMBERD_WERROR)
  target_compile_options(memberd_options INTERFACE -Werror)
  if(CMAKE_CXX_FLAGS_DEBUG MATCHES "-Og")  # There, GCC inlines and analyses too little, so these warn wrongly.
    target_compile_options(memberd_options INTERFACE $<$<CXX_COMPILER_ID:GNU>:-Wno-maybe-uninitialized -Wno-mismatched-new-delete>)
  endif()
endif()
if(MEMBERD_SANITIZE)
  set(sanitize -fsanitize=${MEMBERD_SANITIZE} -fno-sanitize-recover=all -fno-omit-frame-pointer)
  if(MEMBERD_SANITIZE_NOT)
    list(APPEND sanitize -fno-sanitize=${MEMBERD_SANITIZE_NOT})
  endif()
  target_compile_options(memberd_options INTERFACE ${sanitize})
  target_link_options(memberd_options INTERFACE -fsanitize=${MEMBERD_SANITIZE})
  # Also for programs that are built like a user's, without memberd_options. The linker prefers a program's copy of a template to the
  # library's, and ThreadSanitizer reports false races if it can't see the atomic counts of std::shared_ptr.
  add_compile_options("$<$<STREQUAL:$<TARGET_PROPERTY:TYPE>,EXECUTABLE>:${sanitize}>")
endif()
if(MEMBERD_FUZZ)
  if(NOT CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    message(FATAL_ERROR "MEMBERD_FUZZ needs clang: cmake --preset fuzz")
  endif()
  target_compile_options(memberd_options INTERFACE -fsanitize=fuzzer-no-link  # The libraries guide the fuzzer too.
                         -fsanitize-coverage-ignorelist=${PROJECT_SOURCE_DIR}/tests/support/fuzz/unguided.txt)
endif()
