# Each NAME_fuzz.cpp is a fuzz target, and corpus/NAME holds its inputs. The preset fuzz builds it with libFuzzer. In all other
# presets, a test runs the inputs through it, so that old bugs can't come back.
#
#   cmake --preset fuzz && cmake --build --preset fuzz
#   build/fuzz/bin/NAME_fuzz -max_total_time=600 tests/fuzz/corpus/NAME
#   ctest --preset dev -L fuzz                                  (runs the inputs as a test)

# Adds the test that runs corpus/NAME. It fails if there are no inputs.
function(memberd_fuzz_corpus name)
  set(corpus ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${name})
  if(MEMBERD_FUZZ)
    add_test(NAME fuzz:${name} COMMAND ${name}_fuzz -runs=0 ${corpus})
  else()
    add_test(NAME fuzz:${name} COMMAND ${name}_fuzz ${corpus})
  endif()
  set_tests_properties(fuzz:${name} PROPERTIES LABELS fuzz TIMEOUT 300)
endfunction()

add_custom_target(fuzzers)
file(GLOB MEMBERD_FUZZ_SOURCES CONFIGURE_DEPENDS *_fuzz.cpp)
foreach(source ${MEMBERD_FUZZ_SOURCES})
  get_filename_component(program ${source} NAME_WE)
  string(REGEX REPLACE "_fuzz$" "" name ${program})
  add_executable(${program} ${source})
  if(MEMBERD_FUZZ)
    target_link_options(${program} PRIVATE -fsanitize=fuzzer)
  else()
    target_sources(${program} PRIVATE replay_main.cpp)
  endif()
  target_link_libraries(${program} PRIVATE ${MEMBERD_TESTED})
  add_dependencies(fuzzers ${program})
  memberd_fuzz_corpus(${name})
endforeach()
