# Each SUBJECT/fuzz/NAME_fuzz.cpp is a fuzz target, and corpus/NAME beside it holds its inputs. The preset fuzz builds it with libFuzzer.
# In all other presets, a test runs the inputs through it, so that old bugs can't come back. The test fails if there are no inputs.
#
#   cmake --preset fuzz && cmake --build --preset fuzz
#   build/fuzz/bin/decode_fuzz -max_total_time=600 tests/gossip/fuzz/corpus/decode
#   ctest --preset dev -L fuzz                                  (runs the inputs as a test)
add_custom_target(fuzzers)
foreach(subject ${MEMBERD_SUBJECTS})
  set(folder ${PROJECT_SOURCE_DIR}/tests/${subject}/fuzz)
  file(GLOB sources CONFIGURE_DEPENDS ${folder}/*_fuzz.cpp)
  foreach(source ${sources})
    get_filename_component(program ${source} NAME_WE)
    string(REGEX REPLACE "_fuzz$" "" name ${program})
    add_executable(${program} ${source})
    if(MEMBERD_FUZZ)
      target_link_options(${program} PRIVATE -fsanitize=fuzzer)
      add_test(NAME fuzz:${name} COMMAND ${program} -runs=0 ${folder}/corpus/${name})
    else()
      target_sources(${program} PRIVATE replay_main.cpp)
      add_test(NAME fuzz:${name} COMMAND ${program} ${folder}/corpus/${name})
    endif()
    set_tests_properties(fuzz:${name} PROPERTIES LABELS "fuzz;${subject}" TIMEOUT 300)
    target_link_libraries(${program} PRIVATE ${MEMBERD_TESTED})
    add_dependencies(fuzzers ${program})
    add_dependencies(subject_${subject} ${program})
  endforeach()
endforeach()
